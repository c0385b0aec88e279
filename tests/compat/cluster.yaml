# sample_cluster.py applies this file. It should have every section.
cluster: demo
settings: {migration-concurrent: 4, on-host-stop: save, reserve-hosts: 0, balance-never: ["@tier=db"], time-zone: UTC}
pools:
  vms: {target: "nfs://10.79.0.254/pool"}
  mirror: {target: "dir:/var/lib/gantry/mirror", replicas: 2}
networks:
  lan: isolated
devices:
  gpu: pci:10de:2204
projects:
  shop: {pools: [vms], memory: 64G}
firewall:
  web: {for: ["@tier=web"], allow: [in tcp/443 from any]}
rules:
  spread: {kind: apart, domains: ["@tier=web"], across: rack, soft: yes}
repositories:
  vault: {url: "nfs://10.79.0.254/pool/vault", key: "file:/run/key"}
backup-plans:
  weekly: {domains: ["@tier=db"], at: "02:00", on: [sun], repository: vault, keep: "weekly=8,monthly=6"}
objectives:
  "@tier=db": {rpo: 8d, rto: 15m}
notifications:
  admins: {mail: [admins@example.org], server: "smtps://10.79.0.254", for: errors}
hosts:
  hostA:
    labels: {rack: r1}
    fence:
      - agent: fence_lab
        parameters: {ip: 10.79.0.254, ipport: 6230, plug: hostA, password: "file:/run/key"}
  hostB:
    labels: {rack: r2}
domains:
  web1:
    labels: {tier: web}
    ha: {priority: 200, order: 1, restarts: 2, delay: 5s, preemptible: yes}
