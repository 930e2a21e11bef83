# Active Record takes the addresses from DATABASE_URL and REPLICA_DATABASE_URL.
test:
  primary:
    adapter: mysql2
  replica:
    adapter: mysql2
    replica: true
