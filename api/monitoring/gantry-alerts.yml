# Every host reports metrics of the whole cluster, so each metric exists once per scraped host; "max by" combines them.
# Hosts without quorum may report outdated values, so only those with quorum count.
groups:
  - name: gantry
    rules:
      - alert: GantrySilent
        expr: absent(gantry_quorate)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: No host of the cluster answers
          description: Check whether clusterd and gantry-httpd are running, and whether the token is still valid.
      - alert: GantryNoQuorum
        expr: gantry_quorate == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no quorum"
          description: It stops its HA domains. 'clusterctl cluster status' on it shows which hosts are missing.
      - alert: GantryHostDown
        expr: max by (host) (gantry_host_state{state=~"lost|fencing|dead"} and on (instance) gantry_quorate == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.host }} is down"
          description: "Its HA domains restart elsewhere once it is confirmed off; see 'clusterctl fence history'."
      - alert: GantryHaOff
        expr: max(gantry_ha_armed and on (instance) gantry_quorate == 1) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: HA is disarmed
          description: "Domains are not restarted after a host failure. 'clusterctl ha arm' ends this."
      - alert: GantryDomainDown
        expr: >-
          max by (domain, state) (gantry_domain_state{state=~"failed|crashed"} and on (instance) gantry_quorate == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.domain }} is {{ $labels.state }}"
          description: "'clusterctl show {{ $labels.domain }}' shows the reason; 'clusterctl start' tries again."
      - alert: GantryDomainWaits
        expr: max by (domain) (gantry_domain_state{state="waiting"} and on (instance) gantry_quorate == 1)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.domain }} is waiting for a host"
          description: "'clusterctl plan start {{ $labels.domain }}' shows why no host can run it."
      - alert: GantryDomainRestarts
        expr: max by (domain) (increase(gantry_domain_starts_total[1h])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.domain }} was started {{ $value | humanize }} times within an hour"
          description: "'clusterctl events {{ $labels.domain }}' shows why."
      - alert: GantryLittleRoom
        expr: >-
          sum(max by (host) (gantry_host_memory_free_bytes)) < max(gantry_host_memory_bytes)
          and count(count by (host) (gantry_host_memory_bytes)) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The free memory is less than that of one host
          description: "'clusterctl whatif fail HOST' shows which domains would lack capacity after a failure."
      - alert: GantryPoolFull
        expr: max by (pool) (gantry_pool_free_bytes / gantry_pool_size_bytes) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.pool }} has only {{ $value | humanizePercentage }} free space"
          description: Domains are paused when it is full. Delete volumes, or move some ('clusterctl vol move').
      - alert: GantryObjectiveViolated
        expr: max by (domain) (gantry_objective_met and on (instance) gantry_quorate == 1) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A loss now would violate the recovery objective of {{ $labels.domain }}"
          description: "'clusterctl objective list' shows why."
      - alert: GantryDataAtRisk
        expr: >-
          max by (type, object)
          (gantry_condition{type=~".*-(damaged|missing)|replica-failing"} and on (instance) gantry_quorate == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.object }}: {{ $labels.type }}"
          description: "A replica or a backup cannot be used. 'clusterctl cluster verify' shows why, and the remedy."
      - alert: GantryCondition
        expr: >-
          max by (type, object)
          (gantry_condition{type!~".*-(damaged|missing)|replica-failing"} and on (instance) gantry_quorate == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.object }}: {{ $labels.type }}"
          description: "'clusterctl cluster verify' shows the reason and the remedy."
      - alert: GantryMigrationsFail
        expr: max(increase(gantry_migrations_total{result="failed"}[1h])) > 3
        labels: {severity: warning}
        annotations:
          summary: Migrations fail
          description: "'clusterctl task list' shows the reasons; 'clusterctl migrate --dry-run' checks in advance."
