apiVersion: v2
name: conclave
description: A distributed key management service. See docs/operations/kubernetes.md.
type: application
version: 0.1.0
appVersion: 0.1.0
# Start ordinals and the pod index label are on by default from 1.28.
kubeVersion: ">=1.28.0-0"
