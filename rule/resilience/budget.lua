-- Limits the retries of requests that reached an application: each request to its rule's attempts, and the retries of answers
-- to their share of what an Envoy cluster's endpoints answered. A try that reached no application is never limited.
--
-- This runs at every try. There is one state a worker thread, so that nothing here is shared.
local clusters = {}

-- The answers of one cluster in the last SECONDS seconds, the present one included, and the retries in those and one
-- before: whichever SECONDS seconds one looks at, these retries are all in there, and these answers are no others.
local function window(cluster)
  local now = os.time()
  local w = clusters[cluster]
  if w == nil then
    for other, o in pairs(clusters) do
      if o.at < now - SECONDS then clusters[other] = nil end
    end
    w = {at = now, answers = 0, retries = 0, answered = {}, retried = {}}
    for i = 0, SECONDS do w.answered[i], w.retried[i] = 0, 0 end
    clusters[cluster] = w
  end
  w.at = math.max(w.at, now - SECONDS - 1)
  while w.at < now do
    w.at = w.at + 1
    local present, left = w.at % (SECONDS + 1), (w.at - SECONDS) % (SECONDS + 1)
    w.retries, w.retried[present] = w.retries - w.retried[present], 0
    w.answers, w.answered[left] = w.answers - w.answered[left], 0
  end
  return w, w.at % (SECONDS + 1)
end

-- Notes of a request, which last through all its tries. A request that succeeds at once writes none.
--   granted:  how often it was repeated after it had reached an application
--   sent:     the value of SENT when the last try began
--   answered: the last try got a response
local NOTES, SENT, TIMED_OUT = "isthmus.retries", "x-isthmus-sent", "x-envoy-is-timeout-retry"

-- A try that ended in a reset or a timeout has no response that could forbid the retry, so the next try is stopped instead.
-- SENT counts the header bytes of all earlier tries. It stays the same after one that could not connect.
-- TIMED_OUT tells a timeout from a reset. The time since the last try does not, because Envoy's timers can fire early.
function envoy_on_request(handle)
  local headers = handle:headers()
  local sent = headers:get(SENT)
  if sent == nil then return end
  headers:remove(SENT)
  local timedOut = headers:get(TIMED_OUT)
  if timedOut then headers:remove(TIMED_OUT) end
  if sent == "0" then return end
  local notes = handle:streamInfo():dynamicMetadata()
  local note = notes:get(NOTES) or {}
  if sent ~= note.sent and not note.answered then
    local granted = note.granted or 0
    if granted >= handle:filterContext():get("attempts") then
      if timedOut == "true" then
        handle:respond({[":status"] = "504"}, "upstream request timeout")
      end
      handle:respond({[":status"] = "503"}, "upstream reset before headers, and no retry is left")
    end
    notes:set(NOTES, "granted", granted + 1)
  end
  notes:set(NOTES, "sent", sent)
  notes:set(NOTES, "answered", false)
end

-- A response that may not be retried is marked as one that Envoy's router never retries.
function envoy_on_response(handle)
  local context, headers = handle:filterContext(), handle:headers()
  local cluster = context:get("cluster")
  if cluster == nil then return end
  local unreached, cut, limited = headers:get(UNREACHED), headers:get(CUT), headers:get(REFUSED)
  local w, second
  if not unreached and not cut then
    w, second = window(cluster)
    w.answers, w.answered[second] = w.answers + 1, w.answered[second] + 1
    local status, grpc = headers:get(":status"), headers:get("grpc-status")
    local retried = context:get(status) or context:get(status:sub(1, 1) .. "xx") or grpc and context:get("grpc " .. grpc)
    if limited then retried = context:get("limited") end
    if not retried then return end
  end
  local notes = handle:streamInfo():dynamicMetadata()
  notes:set(NOTES, "answered", true)
  if unreached then return end
  local granted = notes:get(NOTES).granted or 0
  if granted >= context:get("attempts") or w and w.retries >= LEAST and 100 * (w.retries + 1) > PERCENT * w.answers then
    headers:replace(REFUSED, "1")
    return
  end
  notes:set(NOTES, "granted", granted + 1)
  if not w then return end
  w.retries, w.retried[second] = w.retries + 1, w.retried[second] + 1
  if limited then
    headers:remove(REFUSED)
    headers:add(UNREACHED, "1")
  end
end
