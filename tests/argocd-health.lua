-- Tests the health check on standard input. `cargo xtask test --only helm` runs it for each one in deploy/argocd.
local check = assert(loadstring(io.read("*a")))

-- The status of generation 2. Each condition's message is its type.
local function status(conditions)
  local list = {}
  for type, value in pairs(conditions) do
    table.insert(list, {type = type, status = value, message = type})
  end
  return {observedGeneration = 2, conditions = list}
end

local function expect(sentence, generation, status, health, message)
  -- Argo CD gives a script few of Lua's libraries.
  setfenv(check, {obj = {metadata = {generation = generation}, status = status}, ipairs = ipairs})
  local result = check()
  assert(result.status == health, sentence .. ": the health is " .. tostring(result.status))
  assert(not message or result.message == message, sentence .. ": the message is " .. tostring(result.message))
end

expect("a resource without a status progresses", 1, nil, "Progressing")
expect("a resource with the default status progresses", 1, {observedGeneration = -1}, "Progressing")
expect("a status without conditions progresses", 2, {observedGeneration = 2}, "Progressing")
expect("Ready of an older spec does not count", 3, status{Ready = "True"}, "Progressing")
expect("Degraded of an older spec does not count", 3, status{Degraded = "True"}, "Progressing")
expect("a spec that can't be applied is degraded", 3,
  {observedGeneration = 2, conditions = {{type = "Degraded", status = "True", observedGeneration = 3}}}, "Degraded")
expect("a resource that is not Ready progresses", 2,
  status{Ready = "False", Degraded = "False", QuorumAvailable = "True"}, "Progressing", "Ready")
expect("a Ready resource is healthy", 2,
  status{Ready = "True", Degraded = "False", Paused = "False"}, "Healthy", "Ready")
expect("Degraded outweighs Ready and Paused", 2,
  status{Ready = "True", Degraded = "True", Paused = "True"}, "Degraded", "Degraded")
expect("a paused ensemble is suspended", 2, status{Ready = "True", Paused = "True"}, "Suspended", "Paused")
expect("a failed backup is degraded", 2, status{Ready = "False", Stalled = "True"}, "Degraded", "Stalled")
local open = status{Ready = "True"}
table.insert(open.conditions, {type = "Degraded", status = "True", reason = "AccessUndecided"})
expect("an upgraded ensemble that is still open is healthy", 2, open, "Healthy", "Ready")
local full = status{Ready = "True"}
table.insert(full.conditions, {type = "Degraded", status = "True", reason = "QuotaAlmostUsed"})
expect("a user near its quota is healthy", 2, full, "Healthy", "Ready")
