apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers:
      - kms:
          apiVersion: v2
          # Stored in every Secret, so never change it.
          name: conclave
          endpoint: unix:///run/conclave-kms/kms.sock
          timeout: 3s
      # Reads the Secrets that are not encrypted yet.
      - identity: {}
