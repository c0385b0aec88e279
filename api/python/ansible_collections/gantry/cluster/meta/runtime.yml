requires_ansible: ">=2.14"
action_groups:
  all: [domain, network, pool, rule, rule_set, template, volume]
