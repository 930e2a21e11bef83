-- sysbench: each event appends a batch of jobs to a queue, and deletes the batch that this thread appended before.
sysbench.cmdline.options = { batch = { "Jobs in one statement", 100 } }

function thread_init()
  connection = sysbench.sql.driver():connect()
  round = 0
end

function event()
  local batch = sysbench.opt.batch
  local first = (round * sysbench.opt.threads + sysbench.tid) * batch + 1
  local rows = {}
  for id = first, first + batch - 1 do
    rows[#rows + 1] = string.format("(%d, %d, 'job %d')", id, id % 4, id)
  end
  connection:query("INSERT INTO jobs VALUES " .. table.concat(rows, ","))
  if previous then
    connection:query(string.format("DELETE FROM jobs WHERE id BETWEEN %d AND %d", previous, previous + batch - 1))
  end
  previous, round = first, round + 1
end

function thread_done()
  connection:disconnect()
end
