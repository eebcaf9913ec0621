-- A wrk script that picks uniformly from the requests on standard input, each given as its length, a newline and its
-- bytes. All are read before the clock starts. Arguments: output file, and `batch` to check for failed operations.
local requests = {}
local count = 0
output = nil -- Global, so that `done` can read them from the thread.
refused = 0

-- `done` runs in a different Lua state, and can reach these variables only through the thread.
local loader
function setup(thread)
  loader = thread
end

function init(args)
  output = args[1]
  math.randomseed(os.time() + tonumber(tostring({}):match('0x(%x+)'), 16) % 100000)
  for length in io.lines() do
    count = count + 1
    requests[count] = io.read(tonumber(length))
  end
  if args[2] == 'batch' then
    -- A batch gets status 200 even if some of its operations fail.
    response = function(_, _, body)
      if body:find('"status":[45]') then refused = refused + 1 end
    end
  end
end

function request()
  return requests[math.random(count)]
end

-- Writes the whole histogram (µs, count), so that the results of several processes can be merged.
function done(summary, latency)
  local out = assert(io.open(loader:get('output'), 'w'))
  local errors = summary.errors
  out:write(string.format('{"requests":%d,"durationUs":%d,"errors":{"connect":%d,"read":%d,"write":%d,"status":%d,"timeout":%d},"latency":[',
    summary.requests, summary.duration, errors.connect, errors.read, errors.write, errors.status + loader:get('refused'), errors.timeout))
  for i = 1, #latency do
    local value, times = latency(i)
    out:write(string.format('%s[%d,%d]', i > 1 and ',' or '', value, times))
  end
  out:write(']}')
  out:close()
end
