-- Resets the sockets of this process that a request lists, one "KEY SILENCE" in each line, and responds with their number.
-- KEY is a socket's cookie, or its local port, ">", its remote port and its remote address, in hexadecimal.
-- SILENCE is in seconds. If it is not 0, a socket is reset only if its TCP keepalive would have given up after that time.
-- The constants are those of Linux on amd64 and arm64.
local AF_INET, AF_INET6 = 2, 10
local SOL_SOCKET, SO_KEEPALIVE, SO_COOKIE = 1, 9, 57
local IPPROTO_TCP, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT = 6, 4, 5, 6
local ffi, value, size, address

-- Waits for the first request, so that an Envoy without the FFI still starts.
local function load()
  ffi = require("ffi")
  ffi.cdef([[
    int getsockopt(int fd, int level, int name, void *value, uint32_t *size);
    int getsockname(int fd, void *address, uint32_t *size);
    int getpeername(int fd, void *address, uint32_t *size);
    int connect(int fd, const void *address, uint32_t size);
    int dup(int fd);
    int close(int fd);
  ]])
  value, size, address = ffi.new("uint64_t[1]"), ffi.new("uint32_t[1]"), ffi.new("uint8_t[28]")
end

-- Returns 0 for a descriptor that is no socket.
local function option(fd, level, name)
  value[0], size[0] = 0, 8
  ffi.C.getsockopt(fd, level, name, value, size)
  return tonumber(value[0])
end

-- Returns the port and the IP address that getsockname or getpeername gives, or two empty strings.
local function named(call, fd)
  size[0] = 28
  if call(fd, address, size) ~= 0 or address[0] ~= AF_INET and address[0] ~= AF_INET6 then
    return "", ""
  end
  local function hex(first, count)
    return (ffi.string(address + first, count):gsub(".", function(c) return ("%02x"):format(c:byte()) end))
  end
  return hex(2, 2), address[0] == AF_INET and hex(4, 4) or hex(8, 16)
end

local function cookie(fd)
  local number = option(fd, SOL_SOCKET, SO_COOKIE)
  return number ~= 0 and ("%.0f"):format(number)
end

local function ends(fd)
  local port, ip = named(ffi.C.getpeername, fd)
  return named(ffi.C.getsockname, fd) .. ">" .. port .. ip
end

local function keepalive_limit(fd)
  if option(fd, SOL_SOCKET, SO_KEEPALIVE) == 0 then
    return math.huge
  end
  return option(fd, IPPROTO_TCP, TCP_KEEPIDLE) + option(fd, IPPROTO_TCP, TCP_KEEPINTVL) * option(fd, IPPROTO_TCP, TCP_KEEPCNT)
end

local function descriptors()
  local status = assert(io.open("/proc/self/status"))
  local count = status:read("*a"):match("FDSize:%s*(%d+)")
  status:close()
  return tonumber(count)
end

function envoy_on_request(handle)
  if not ffi then
    load()
  end
  local body, listed, count, by_ends = handle:body(true), {}, 0, false
  for key, silence in body:getBytes(0, body:length()):gmatch("(%S+) (%d+)") do
    listed[key], by_ends = tonumber(silence), by_ends or key:find(">")
  end
  local function find(fd)
    return listed[cookie(fd)] or by_ends and listed[ends(fd)]
  end
  for fd = 0, descriptors() - 1 do
    if find(fd) then
      -- Another worker may close the descriptor and reuse its number, but not that of a copy.
      local copy = ffi.C.dup(fd)
      local silence = find(copy)
      if silence and (silence == 0 or silence >= keepalive_limit(copy)) then
        -- A connect to AF_UNSPEC sends an RST, and gives the socket's owner ECONNRESET.
        count = count + (ffi.C.connect(copy, ffi.new("char[16]"), 16) == 0 and 1 or 0)
      end
      ffi.C.close(copy)
    end
  end
  handle:respond({[":status"] = "200"}, tostring(count))
end
