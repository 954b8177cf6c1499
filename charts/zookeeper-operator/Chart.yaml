apiVersion: v2
name: zookeeper-operator
description: Runs ZooKeeper ensembles on Kubernetes and keeps their quorum.
type: application
# `cargo xtask manifest` copies both versions from Cargo.toml.
version: 0.1.0
appVersion: "0.1.0"
kubeVersion: ">=1.32.0-0"
