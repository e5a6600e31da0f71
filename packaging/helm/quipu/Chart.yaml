apiVersion: v2
name: quipu
description: A distributed counter server that speaks the Redis protocol and HTTP
version: 1.0.0
appVersion: 1.0.0
kubeVersion: ">=1.25.0-0"
annotations:
  licenses: Apache-2.0
