firewall:
  db:
    for: ["@tier=db"]
    allow:
    - in tcp/5432 from @tier=app: the shop
    - out none
