# One Dibs node that only your backend calls, with its log in your database. deploy/README.md lists the commands.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - nodes.yaml
images:
  - name: dibs
    newName: registry.example.com/dibs
    newTag: 0.9.0
configMapGenerator:
  # The names contain a hash of the content, so that a change restarts the nodes one by one.
  - name: dibs
    envs: [dibs.env]
  - name: dibs-table
    files: [table.toml]
