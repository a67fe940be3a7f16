# The nodes serve HTTPS on the public port, with the certificate in the Secret `dibs-tls`. Port 8080 stays HTTP.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: dibs
      spec:
        template:
          spec:
            containers:
              - name: dibs
                env:
                  - name: DIBS_PUBLIC_TLS_CERT
                    value: /etc/dibs-tls/tls.crt
                  - name: DIBS_PUBLIC_TLS_KEY
                    value: /etc/dibs-tls/tls.key
                readinessProbe:
                  httpGet:
                    scheme: HTTPS
                livenessProbe:
                  httpGet:
                    scheme: HTTPS
                volumeMounts:
                  # The whole Secret: with subPath, a renewed certificate would not reach the pod.
                  - name: tls
                    mountPath: /etc/dibs-tls
                    readOnly: true
            volumes:
              - name: tls
                secret:
                  secretName: dibs-tls
                  defaultMode: 0440
  # Applies only to load-balancer.yaml. Without a certificate, the Network Load Balancer forwards TCP.
  - target:
      kind: Service
      annotationSelector: service.beta.kubernetes.io/aws-load-balancer-type
    patch: |
      - op: remove
        path: /metadata/annotations/service.beta.kubernetes.io~1aws-load-balancer-ssl-cert
      - op: remove
        path: /metadata/annotations/service.beta.kubernetes.io~1aws-load-balancer-ssl-negotiation-policy
      - op: replace
        path: /metadata/annotations/service.beta.kubernetes.io~1aws-load-balancer-healthcheck-protocol
        value: https
