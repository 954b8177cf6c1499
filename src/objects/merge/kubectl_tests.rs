//! Compares the strategic merge with that of kubectl, on random objects and patches.

use super::{strategic_merge, without_directives};
use harness::random::{Rng, RngExt as _};
use serde_json::{Deserializer, Map, Value, json};
use std::env;
use std::process::Command;

/// One run of kubectl applies one patch to this many objects.
const OBJECTS_PER_PATCH: usize = 20;
/// The values of scalars and merge keys. There are few, so that objects and patches share them.
const WORDS: [&str; 5] = ["a", "b", "c", "d", "e"];
/// In a shape, the value of the field that identifies the elements of a list.
const KEY: &str = "key";

/// The API version, the kind, and the fields that objects and patches can have.
fn shapes() -> [(&'static str, &'static str, Value); 5] {
    let labels = json!({"a": "", "b": ""});
    let metadata = json!({"labels": labels, "finalizers": [""], "ownerReferences": [{"uid": KEY, "name": ""}]});
    let container = json!({
        "name": KEY, "image": "", "args": [""],
        "env": [{"name": KEY, "value": ""}],
        "envFrom": [{"prefix": ""}],
        "ports": [{"containerPort": KEY, "protocol": ""}],
        "volumeMounts": [{"mountPath": KEY, "name": ""}],
        "volumeDevices": [{"devicePath": KEY, "name": ""}],
        "resources": {"limits": labels, "claims": [{"name": ""}]},
    });
    let pod = json!({
        "containers": [container], "initContainers": [container],
        "ephemeralContainers": [{"name": KEY, "image": ""}],
        "volumes": [{"name": KEY, "emptyDir": {"medium": ""}, "secret": {"secretName": ""}}],
        "imagePullSecrets": [{"name": KEY}],
        "schedulingGates": [{"name": KEY}],
        "resourceClaims": [{"name": KEY, "resourceClaimName": ""}],
        "hostAliases": [{"ip": KEY, "hostnames": [""]}],
        "topologySpreadConstraints": [{"topologyKey": KEY, "whenUnsatisfiable": ""}],
        "tolerations": [{"key": "", "value": ""}],
    });
    let selector = json!({"matchLabels": labels, "matchExpressions": [{"key": ""}]});
    let object = |spec: Value| json!({"metadata": metadata, "spec": spec, "status": {"conditions": [{"type": KEY, "reason": ""}]}});
    let stateful_set = json!({"selector": selector, "template": {"metadata": metadata, "spec": pod}, "volumeClaimTemplates": [{"metadata": {"name": ""}}]});
    let service = json!({"selector": labels, "ports": [{"port": KEY, "name": ""}], "loadBalancerSourceRanges": [""]});
    let claim =
        json!({"selector": selector, "accessModes": [""], "resources": {"requests": labels}});
    let account = json!({"metadata": metadata, "secrets": [{"name": KEY, "namespace": ""}], "imagePullSecrets": [{"name": ""}]});
    [
        ("apps/v1", "StatefulSet", object(stateful_set)),
        ("v1", "Service", object(service)),
        ("v1", "PersistentVolumeClaim", object(claim)),
        ("v1", "ServiceAccount", account),
        (
            "policy/v1",
            "PodDisruptionBudget",
            object(json!({"selector": selector, "minAvailable": ""})),
        ),
    ]
}

/// Generates objects, or patches that kubectl accepts for every object.
struct Generator<'a> {
    random: &'a mut Rng,
    is_patch: bool,
}

impl Generator<'_> {
    fn adds_directive(&mut self, percent: u8) -> bool {
        self.is_patch && self.random.chance(percent)
    }

    fn fields(&mut self, shape: &Value) -> Map<String, Value> {
        let mut fields = Map::new();
        for (name, shape) in shape.as_object().unwrap() {
            if shape == KEY || self.random.chance(20) {
                continue;
            }
            let value = match shape {
                _ if self.adds_directive(4) => Value::Null,
                Value::Array(element) => self.list(name, &element[0], &mut fields),
                Value::Object(_) if self.adds_directive(8) => {
                    let mut map = self.map(shape);
                    map["$patch"] = self.random.pick(&["delete", "replace"]).into();
                    map
                }
                Value::Object(_) => self.map(shape),
                _ => self.random.pick(&WORDS).into(),
            };
            fields.insert(name.clone(), value);
        }
        fields
    }

    fn map(&mut self, shape: &Value) -> Value {
        let mut fields = self.fields(shape);
        if self.adds_directive(10) {
            let all = shape.as_object().unwrap().iter();
            let retained = all.filter(|(name, shape)| {
                *shape == KEY || fields.contains_key(*name) || self.random.bool()
            });
            let retained = retained.map(|(name, _)| name.as_str()).collect();
            fields.insert("$retainKeys".to_owned(), retained);
        }
        fields.into()
    }

    /// Adds the directives for the list `name` to `parent`.
    fn list(&mut self, name: &str, shape: &Value, parent: &mut Map<String, Value>) -> Value {
        let mut words = WORDS;
        self.random.shuffle(&mut words);
        let (used, unused) = words.split_at(self.random.usize(1..WORDS.len()));
        let key =
            shape.as_object().and_then(|fields| fields.iter().find(|(_, shape)| *shape == KEY));
        let key = key.map(|(name, _)| name.as_str());
        if shape.is_object() && key.is_none() {
            return used.iter().map(|_| self.map(shape)).collect();
        }
        let mut used = used.to_vec();
        // As for a port with two protocols.
        if name == "ports" && self.random.chance(25) {
            used.push(used[0]);
        }
        if self.adds_directive(30) {
            let mut order = used.clone();
            for word in &unused[self.random.usize(..=unused.len())..] {
                order.insert(self.random.usize(..=order.len()), word);
            }
            let order = order.iter().map(|word| key.map_or(json!(word), |key| json!({key: word})));
            parent.insert(format!("$setElementOrder/{name}"), order.collect());
        }
        let Some(key) = key else {
            if self.adds_directive(30) {
                parent.insert(format!("$deleteFromPrimitiveList/{name}"), json!([unused[0]]));
            }
            return used.into();
        };
        let mut elements = Vec::new();
        if self.adds_directive(10) {
            elements.push(json!({"$patch": "replace"}));
        }
        for word in used {
            let mut element = self.map(shape);
            element[key] = word.into();
            elements.push(element);
        }
        while self.adds_directive(30) {
            let deletion = json!({"$patch": "delete", key: self.random.pick(&WORDS)});
            elements.insert(self.random.usize(..=elements.len()), deletion);
        }
        elements.into()
    }
}

fn patch_with_kubectl(objects: &[Value], patch: &Value) -> Vec<Value> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    objects.iter().for_each(|object| serde_json::to_writer(&mut file, object).unwrap());
    let output = Command::new(env::var_os("KUBECTL").unwrap_or("kubectl".into()))
        .args(["patch", "--local", "--type=strategic", "--output=json", "--kubeconfig=/dev/null"])
        .args(["--patch", &patch.to_string(), "--filename"])
        .arg(file.path())
        .output()
        .expect("kubectl is in PATH or in KUBECTL");
    assert!(output.status.success(), "{patch}: {}", String::from_utf8_lossy(&output.stderr));
    Deserializer::from_slice(&output.stdout).into_iter().map(Result::unwrap).collect()
}

#[test]
#[ignore = "needs kubectl"]
fn random_patches_have_the_same_result_as_with_kubectl() {
    let seeds = env::var("MERGE_SEEDS").map_or(300, |seeds| seeds.parse().unwrap());
    for (seed, (version, kind, shape)) in (0..seeds).zip(shapes().iter().cycle()) {
        let random = &mut Rng::with_seed(seed);
        let patch = Generator { random, is_patch: true }.fields(shape).into();
        let objects = [(); OBJECTS_PER_PATCH].map(|()| {
            let mut object = Generator { random, is_patch: false }.map(shape);
            (object["apiVersion"], object["kind"]) = (json!(version), json!(kind));
            object
        });
        let results = patch_with_kubectl(&objects, &patch);
        assert_eq!(results.len(), objects.len());
        for (object, result) in objects.iter().zip(results) {
            // The API server drops the nulls and directives that kubectl leaves.
            let (mut ours, theirs) = (object.clone(), without_directives(&result));
            strategic_merge(&mut ours, &patch);
            assert!(
                ours == theirs,
                "seed {seed}\nobject: {object}\npatch: {patch}\nours: {ours}\nkubectl: {theirs}"
            );
        }
    }
}
