//! Creates a member's next pod and its claims: in dry runs, and rarely for real. Annotates pods.

use super::{ApplyError, WriteOutcome, Writer, patch_params, write_error, write_outcome};
use crate::crd::names::ANNOTATION_USERS_VERSION;
use crate::plan::admission::{NextPod, exceeded_quota};
use crate::plan::users::UsersRefresh;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, ResourceQuota};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{Api, ListParams, Patch, PostParams};
use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::fmt::Debug;

/// Why the API server would not create the object. It finds an existing one of that name only after
/// validation and admission. Source: `Store.Create` in Kubernetes' generic registry.
pub(super) async fn refusal_of<K>(
    objects: &Api<K>,
    object: &K,
) -> Result<Option<String>, kube::Error>
where
    K: Resource + Clone + Debug + DeserializeOwned + Serialize,
{
    match objects.create(&PostParams { dry_run: true, field_manager: None }, object).await {
        Ok(_) => Ok(None),
        Err(kube::Error::Api(status)) if status.reason == "AlreadyExists" => Ok(None),
        // A webhook that is down causes the status 500, also for the StatefulSet controller.
        Err(kube::Error::Api(status))
            if matches!(status.code, 400 | 403 | 422) || status.message.contains("webhook") =>
        {
            Ok(Some(status.message))
        }
        Err(error) => Err(error),
    }
}

impl Writer {
    /// Writes the tenants' logins, and annotates the pods with the version of the users' file. An
    /// object that has changed is left to the next pass.
    pub(super) async fn refresh_users(
        &self,
        namespace: &str,
        refresh: &UsersRefresh,
    ) -> Result<(), ApplyError> {
        if let Some(secret) = &refresh.secret {
            self.write_object(namespace, secret).await?;
        }
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
        for (name, resource_version) in &refresh.pods {
            let patch = json!({"metadata": {
                "resourceVersion": resource_version,
                "annotations": {ANNOTATION_USERS_VERSION: refresh.version.to_string()},
            }});
            let annotated = pods.patch(name, &patch_params(), &Patch::Merge(patch)).await;
            write_outcome(annotated.map(drop))
                .map_err(write_error(format!("annotate pod {namespace}/{name}")))?;
        }
        Ok(())
    }

    /// Creates the claims, and the pod unless it exists.
    pub(super) async fn create_pod(
        &self,
        namespace: &str,
        next: &NextPod,
    ) -> Result<WriteOutcome, ApplyError> {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), namespace);
        let params = PostParams::default();
        let created = async {
            try_join_all(next.claims.iter().map(|claim| claims.create(&params, claim))).await?;
            if !next.is_restart {
                pods.create(&params, &next.pod).await?;
            }
            Ok(())
        };
        let what = format!("create the pod {namespace}/{} with its claims", next.pod.name_any());
        write_outcome(created.await).map_err(write_error(what))
    }

    /// Why Kubernetes would not create the pod or its claims. None if it would.
    pub(crate) async fn try_pod(
        &self,
        namespace: &str,
        next: &NextPod,
    ) -> Result<Option<String>, ApplyError> {
        let what = format!("try the pod {namespace}/{} in a dry run", next.pod.name_any());
        self.find_refusal(namespace, next).await.map_err(write_error(what))
    }

    async fn find_refusal(
        &self,
        namespace: &str,
        next: &NextPod,
    ) -> Result<Option<String>, kube::Error> {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), namespace);
        let mut refusals =
            try_join_all(next.claims.iter().map(|it| refusal_of(&claims, it))).await?;
        refusals.push(refusal_of(&pods, &next.pod).await?);
        let refusals: Vec<String> = refusals.into_iter().flatten().collect();
        let mut refusal = refusals.iter().find(|it| exceeded_quota(it).is_none()).cloned();
        // Each claim may fit a quota that two of them exceed.
        if refusal.is_none() && (!refusals.is_empty() || next.claims.len() > 1) {
            let quotas: Api<ResourceQuota> = Api::namespaced(self.client.clone(), namespace);
            refusal =
                next.check_quotas(&refusals, &quotas.list(&ListParams::default()).await?.items);
        }
        if next.is_restart {
            return Ok(if refusal.is_some() {
                refusal
            } else {
                self.find_missing_class(next).await
            });
        }
        // The pod may have been created meanwhile, and count twice.
        if refusal.is_some() && pods.get_metadata_opt(&next.pod.name_any()).await?.is_some() {
            return Ok(None);
        }
        Ok(refusal)
    }

    /// Kubernetes accepts a claim whose class does not exist, and never binds it. An operator that may
    /// not read classes assumes that they exist.
    async fn find_missing_class(&self, next: &NextPod) -> Option<String> {
        let classes: Api<StorageClass> = Api::all(self.client.clone());
        for name in next.classes.iter().filter(|name| crate::spec::is_object_name(name)) {
            if let Ok(None) = classes.get_opt(name).await {
                return Some(format!("the StorageClass {name} does not exist"));
            }
        }
        None
    }
}
