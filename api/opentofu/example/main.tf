# Web servers from a cloud image, each on another host and with a volume for its data.
#
#     export GANTRY_HOSTS=hostA,hostB,hostC GANTRY_CA=ca.crt GANTRY_TOKEN=...
#     tofu init
#     tofu apply

terraform {
  required_providers {
    gantry = { source = "gantry.internal/gantry/gantry" }
  }
}

variable "image_url" {
  description = "The URL of a cloud image"
}

variable "image_sha256" {
  description = "Its SHA-256 digest"
}

variable "ssh_key_file" {
  default = "~/.ssh/id_ed25519.pub"
}

variable "pool" {
  default = "vms"
}

variable "servers" {
  default = 2
}

resource "gantry_template" "debian" {
  name   = "debian"
  pool   = var.pool
  url    = var.image_url
  sha256 = var.image_sha256
}

resource "gantry_network" "lan" {
  name = "lan"
  kind = "nat:10.5.0.0/24"
}

resource "gantry_placement_rule" "web" {
  name = "web"
  kind = "apart"
  who  = ["@tier=web"]
  soft = true
}

resource "gantry_rule_set" "web" {
  name = "web"
  who  = ["@tier=web"]
  rules = [
    { direction = "in", protocol = "tcp", ports = 22, peer = "any" },
    { direction = "in", protocol = "tcp", ports = 443, peer = "any" },
  ]
}

resource "gantry_volume" "data" {
  count = var.servers
  pool  = var.pool
  name  = "data${count.index + 1}"
  size  = "1G"
}

resource "gantry_domain" "web" {
  count      = var.servers
  name       = "web${count.index + 1}"
  template   = gantry_template.debian.id
  memory     = "512M"
  disk_size  = "8G"
  disks      = { xvdb = gantry_volume.data[count.index].id }
  nics       = [{ network = gantry_network.lan.name }]
  labels     = { tier = "web" }
  cloud_init = { ssh_keys = [file(pathexpand(var.ssh_key_file))] }

  # The rules hold from the first start on.
  depends_on = [gantry_placement_rule.web, gantry_rule_set.web]
}

output "addresses" {
  value = { for domain in gantry_domain.web : domain.name => domain.address }
}
