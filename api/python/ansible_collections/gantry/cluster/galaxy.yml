namespace: gantry
name: cluster
version: 1.0.0
description: Domains, volumes, networks, pools and placement rules of a Gantry cluster
authors: [Gantry maintainers]
license: [Apache-2.0]
readme: README.md
