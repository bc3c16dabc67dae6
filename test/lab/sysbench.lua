-- Runs one of sysbench's OLTP scripts, and reconnects after an error as an
-- application's connection pool does. Without this, sysbench 1.0 exits when the
-- primary changes.

local ffi = require("ffi")
ffi.cdef("int usleep(unsigned int microseconds);")

require(os.getenv("BATON_SYSBENCH_SCRIPT"))

local transaction, connect = event, thread_init

local function reconnect()
   con = drv:connect()
   prepare_statements()
end

function thread_init()
   while not pcall(connect) do
      ffi.C.usleep(20000)
   end
end

function event()
   while true do
      local committed, failure = pcall(transaction)
      if committed then
         return
      end
      if type(failure) == "table" and failure.errcode == sysbench.error.RESTART_EVENT then
         error(failure) -- a deadlock: sysbench retries on the same connection
      end
      pcall(con.disconnect, con)
      repeat
         ffi.C.usleep(20000)
      until pcall(reconnect)
      io.stdout:write("\nbaton-reconnect\n")
   end
end

function sysbench.hooks.report_intermediate(stat)
   io.stdout:write(string.format("\nbaton-report %f %d %f\n", stat.time_interval, stat.events, stat.latency_pct * 1000))
   io.stdout:flush()
end
