# Argo CD health checks for the Borealis resources. Add them to Argo CD's configuration with:
#   kubectl -n argocd patch configmap argocd-cm --type merge --patch-file examples/gitops/argocd-health-checks.yaml
data:
  resource.customizations.health.borealis.dev_AuroraCluster: |
    if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "Waiting for the operator" }
    end
    local conditions = { Ready = {}, Degraded = {}, Updating = {}, Resizing = {} }
    for _, condition in ipairs(obj.status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local ready, degraded, updating = conditions.Ready, conditions.Degraded, conditions.Updating
    local function result(status, condition)
      return { status = status, message = condition.message or "" }
    end

    -- These states also occur while pods are added or replaced, and usually end without intervention.
    local transient = { InstancesUnavailable = true, StorageUnavailable = true, NoWriter = true, PodUnschedulable = true }
    if obj.status.phase == "QuorumLost" or (degraded.status == "True" and not transient[degraded.reason]) then
      return result("Degraded", degraded)
    end
    for _, condition in ipairs(obj.status.conditions or {}) do
      if condition.reason == "SetupFailed" or condition.reason == "OutcomeUnknown" then
        return result("Degraded", condition)
      end
    end
    if updating.reason == "Stalled" or updating.reason == "ParametersRefused" then
      return result("Degraded", updating)
    end
    if conditions.Resizing.reason == "GrowthRefused" then
      return result("Degraded", conditions.Resizing)
    end
    if updating.reason == "Paused" then
      return result("Suspended", updating)
    end
    if obj.status.phase == "Hibernated" then
      return result("Suspended", ready)
    end
    if updating.status == "True" then
      return result("Progressing", updating)
    end
    return result(ready.status == "True" and "Healthy" or "Progressing", ready)
  resource.customizations.health.borealis.dev_AuroraSnapshot: |
    if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "Waiting for the operator" }
    end
    local health = { Completed = "Healthy", Failed = "Degraded", Deleted = "Degraded" }
    local result = { status = health[obj.status.phase] or "Progressing", message = "" }
    for _, condition in ipairs(obj.status.conditions or {}) do
      if condition.type == "Ready" then
        result.message = condition.message
      end
    end
    return result
  resource.customizations.health.borealis.dev_AuroraBacktrack: |
    if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "Waiting for the operator" }
    end
    local health = { Completed = "Healthy", Failed = "Degraded", Deleted = "Degraded" }
    local result = { status = health[obj.status.phase] or "Progressing", message = "" }
    for _, condition in ipairs(obj.status.conditions or {}) do
      if condition.type == "Ready" then
        result.message = condition.message
      end
    end
    return result
  resource.customizations.health.borealis.dev_AuroraBlueGreen: |
    if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "Waiting for the operator" }
    end
    local health = { Ready = "Healthy", Stalled = "Degraded" }
    for _, condition in ipairs(obj.status.conditions or {}) do
      if condition.status == "True" then
        return { status = health[condition.type] or "Progressing", message = condition.message }
      end
    end
    return { status = "Progressing", message = "" }
