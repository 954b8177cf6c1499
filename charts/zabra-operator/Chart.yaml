apiVersion: v2
name: zabra-operator
description: Zabra, a Kubernetes operator and a server that are compatible with Apache ZooKeeper.
type: application
# `cargo xtask manifest` copies both versions from Cargo.toml.
version: 0.2.0
appVersion: "0.2.0"
kubeVersion: ">=1.32.0-0"
