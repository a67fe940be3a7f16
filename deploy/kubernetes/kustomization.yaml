# Three Dibs nodes with their log in your database. deploy/README.md lists the commands, and the Secret that you create first.
# A few manifests and one list of settings need no templates, so there is no Helm chart.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - nodes.yaml
  - services.yaml
  - disruption-budget.yaml
  # To publish the event pages, uncomment this line, and one `components` line below.
  #- load-balancer.yaml
# Outside Amazon EKS. The nodes terminate TLS.
#components: [tls]
# On EKS. The nodes terminate TLS.
#components: [tls, eks]
# On EKS. The load balancer terminates TLS with an ACM certificate.
#components: [eks]
images:
  - name: dibs
    newName: registry.example.com/dibs
    newTag: 0.9.0
configMapGenerator:
  # Its name contains a hash of its content, so that a change restarts the nodes one by one.
  - name: dibs
    envs: [dibs.env]
