# For load-balancer.yaml on Amazon EKS: the load balancer's own health check selects the pods.
# Do not use it elsewhere. Other load balancers would send customers to unready pods.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: |
      apiVersion: v1
      kind: Service
      metadata:
        name: dibs-customers
      spec:
        # Otherwise a failover of the database deregisters all pods, and registering them again takes minutes.
        publishNotReadyAddresses: true
  # A terminating pod stays registered too, so it must fail the health check before it stops serving.
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: dibs
      spec:
        template:
          spec:
            # Covers 5 s of preStop, the stop delay, and the 20 s that Dibs can take to stop.
            terminationGracePeriodSeconds: 60
            containers:
              - name: dibs
                env:
                  # Two failed health checks take 20 s. The rest lets the result reach the whole load balancer.
                  - name: DIBS_STOP_DELAY_MS
                    value: "30000"
