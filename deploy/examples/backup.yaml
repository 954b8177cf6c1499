# A continuous archive in S3, from which any moment of the last 14 days can be restored.
# Create the Secrets archive-credentials and archive-key first: see docs/operate/backup.md.
apiVersion: zookeeper.ensemble.dev/v1beta1
kind: ZooKeeperCluster
metadata:
  name: archived
spec:
  replicas: 3
  backup:
    destination:
      # The bucket must exist. Each ensemble needs its own path.
      url: s3://my-bucket/archived
      region: eu-central-1
      credentialsSecretRef: {name: archive-credentials}
      # Keep a copy outside of Kubernetes: no restore works without it.
      encryptionKeySecretRef: {name: archive-key}
    # A snapshot every night, in UTC. Transactions are archived all the time.
    schedule: "0 3 * * *"
    retention:
      days: 14
