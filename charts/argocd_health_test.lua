-- usage: lua5.1 argocd_health_test.lua FILE
-- Runs the Argo CD health checks in FILE against sample statuses. Argo CD embeds Lua 5.1 without the string library.

local scripts, kind = {}, nil
for line in io.lines(arg[1]) do
  local key = line:match("^  resource%.customizations%.health%.borealis%.dev_(%w+): |$")
  if key then
    kind, scripts[key] = key, ""
  elseif kind then
    scripts[kind] = scripts[kind] .. line .. "\n"
  end
end
debug.setmetatable("", nil)

-- Each condition is written as "Type=Status/Reason", and its message is its type.
local function status(phase, ...)
  local conditions = {}
  for index, text in ipairs({ ... }) do
    local name, state, reason = string.match(text, "^(%w+)=(%w+)/(%w+)$")
    conditions[index] = { type = name, status = state, reason = reason, message = name }
  end
  return { observedGeneration = 1, phase = phase, conditions = conditions }
end

local function expect(kind_name, health, message, sample, generation)
  local obj = { metadata = { generation = generation or 1 }, status = sample }
  local result = setfenv(assert(loadstring(scripts[kind_name])), { obj = obj, ipairs = ipairs })()
  if result.status ~= health or result.message ~= message then
    error(string.format("%s is %s (%s), not %s (%s)", kind_name, result.status, result.message, health, message), 2)
  end
end

local cluster, ready, waiting = "AuroraCluster", "Ready=True/AsSpecified", "Waiting for the operator"
local function degraded(phase, reason, ...)
  return status(phase, "Ready=False/" .. reason, "Degraded=True/" .. reason, ...)
end
expect(cluster, "Progressing", waiting, nil)
expect(cluster, "Progressing", waiting, status("Available", ready), 2)
expect(cluster, "Progressing", "", { observedGeneration = 1 })
expect(cluster, "Healthy", "Ready", status("Available", ready, "Degraded=False/NothingMissing", "Updating=False/UpToDate"))
expect(cluster, "Progressing", "Ready", status("Creating", "Ready=False/StorageStarting"))
expect(cluster, "Progressing", "Ready", status("Backtracking", "Ready=False/Backtracking"))
expect(cluster, "Progressing", "Ready", degraded("Degraded", "InstancesUnavailable"))
expect(cluster, "Progressing", "Ready", degraded("FailingOver", "NoWriter"))
expect(cluster, "Progressing", "Ready", degraded("Creating", "PodUnschedulable"))
expect(cluster, "Progressing", "Updating", status("Available", ready, "Updating=True/Replacing"))
expect(cluster, "Degraded", "Degraded", degraded("QuorumLost", "StorageUnavailable"))
expect(cluster, "Degraded", "Degraded", degraded("Invalid", "InvalidSpec"))
expect(cluster, "Degraded", "Degraded", degraded("Creating", "VolumeNotBound"))
expect(cluster, "Degraded", "Updating", degraded("Degraded", "InstancesUnavailable", "Updating=True/Stalled"))
expect(cluster, "Degraded", "Updating", status("Available", ready, "Updating=False/ParametersRefused"))
expect(cluster, "Degraded", "Resizing", status("Available", ready, "Resizing=True/GrowthRefused"))
expect(cluster, "Progressing", "Ready", status("Creating", "Ready=False/SetupRunning"))
expect(cluster, "Degraded", "Ready", status("Creating", "Ready=False/OutcomeUnknown"))
expect(cluster, "Degraded", "UsersApplied", status("Available", ready, "UsersApplied=False/SetupFailed"))
expect(cluster, "Suspended", "Updating", status("Available", ready, "Updating=False/Paused"))
expect(cluster, "Suspended", "Ready", status("Hibernated", "Ready=False/Hibernated"))

for _, operation in ipairs({ "AuroraSnapshot", "AuroraBacktrack" }) do
  expect(operation, "Progressing", waiting, nil)
  expect(operation, "Progressing", waiting, { observedGeneration = 0, phase = "Pending" })
  expect(operation, "Progressing", "Ready", status("Pending", "Ready=False/ClusterNotFound", "Stalled=False/ClusterNotFound"))
  expect(operation, "Progressing", "Ready", status("Running", "Ready=False/InProgress"))
  expect(operation, "Healthy", "Ready", status("Completed", "Ready=True/Succeeded"))
end
expect("AuroraSnapshot", "Degraded", "Ready", status("Deleted", "Ready=False/SnapshotDeleted"))
expect("AuroraBacktrack", "Degraded", "Ready", status("Failed", "Ready=False/Refused"))

expect("AuroraBlueGreen", "Progressing", waiting, { observedGeneration = 0 })
expect("AuroraBlueGreen", "Progressing", "Reconciling", status("Provisioning", "Ready=False/Provisioning", "Reconciling=True/Provisioning"))
expect("AuroraBlueGreen", "Healthy", "Ready", status("Available", "Ready=True/Available", "Stalled=False/Available"))
expect("AuroraBlueGreen", "Degraded", "Stalled", status("SwitchoverFailed", "Ready=False/SwitchoverFailed", "Stalled=True/SwitchoverFailed"))
