# An ensemble for clients outside of Kubernetes, with a load balancer and a DNS name for each member.
# Clients need TLS and a login. The operator creates the Secret outside-user-app with all that they need.
apiVersion: zookeeper.ensemble.dev/v1beta1
kind: ZooKeeperCluster
metadata:
  name: outside
spec:
  replicas: 3
  services:
    members:
      type: LoadBalancer
      # Replace this by the addresses of your clients.
      loadBalancerSourceRanges: [192.0.2.0/24]
      annotations:
        external-dns.alpha.kubernetes.io/hostname: "{pod}.zk.example.com"
      host: "{pod}.zk.example.com"
  tls:
    clients:
      plaintext: Denied
  auth:
    requireAuthentication: true
    users:
      - name: app
