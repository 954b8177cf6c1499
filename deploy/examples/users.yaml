# Users with a certificate and a password. Clients without a login are rejected.
apiVersion: zookeeper.ensemble.dev/v1beta1
kind: ZooKeeperCluster
metadata:
  name: guarded
spec:
  replicas: 3
  auth:
    users:
      # The operator creates the Secret guarded-user-alice with everything that she needs to connect. Her name in access
      # control lists is `x509:CN=alice` or `sasl:alice`.
      - name: alice
      # For a password of your own, add: passwordSecretRef: {name: SECRET, key: KEY}
      - name: reports
    # Add this after all clients log in. Without it, clients without a login are served, too.
    requireAuthentication: true
