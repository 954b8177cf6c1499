# Health checks for Argo CD. This is a patch: `kubectl apply` could remove your other settings.
#   kubectl patch configmap argocd-cm --namespace argocd --patch-file deploy/argocd/argocd-cm-patch.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.zookeeper.ensemble.dev_ZooKeeperCluster: &health |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      -- A spec that can't be applied has conditions of its own, but no status.observedGeneration.
      if (condition.observedGeneration or status.observedGeneration) == obj.metadata.generation then
        conditions[condition.type] = condition
      end
    end
    if status.observedGeneration ~= obj.metadata.generation then
      conditions = {Degraded = conditions.Degraded}
    end
    -- The first condition that is True decides.
    for _, rule in ipairs({
      {condition = "Degraded", health = "Degraded"},
      {condition = "Stalled", health = "Degraded"},
      {condition = "Paused", health = "Suspended"},
      {condition = "Ready", health = "Healthy"},
    }) do
      local condition = conditions[rule.condition]
      -- An ensemble that is still open to everybody, or a user near its quota, must not hold up later waves.
      local works = {AccessUndecided = true, QuotaAlmostUsed = true}
      if condition and condition.status == "True" and not works[condition.reason or ""] then
        return {status = rule.health, message = condition.message}
      end
    end
    return {status = "Progressing", message = (conditions.Ready or {}).message or "The operator has not processed this spec yet"}
  resource.customizations.health.zookeeper.ensemble.dev_ZooKeeperUser: *health
  resource.customizations.health.zookeeper.ensemble.dev_ZooKeeperBackup: *health
