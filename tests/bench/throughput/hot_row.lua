-- sysbench: every client increments the same row in autocommit mode, and prints its number of commits at the end.
function thread_init()
  connection = sysbench.sql.driver():connect()
  commits = 0
end

function event()
  connection:query("UPDATE counter SET n = n + 1 WHERE id = 1")
  commits = commits + 1
end

function thread_done()
  io.write(string.format("client commits: %d\n", commits))
  connection:disconnect()
end
