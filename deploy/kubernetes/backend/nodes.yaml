# Each node keeps its replica of the log in a volume. So it notices if the database is restored from an older dump.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dibs
spec:
  # With 2, a machine can fail or be drained without an outage.
  replicas: 1
  # A node need not wait for another one.
  podManagementPolicy: Parallel
  serviceName: dibs-staff
  selector:
    matchLabels:
      app.kubernetes.io/name: dibs
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dibs
    spec:
      automountServiceAccountToken: false
      # Otherwise the Service would add variables that begin with DIBS_, and are not settings of Dibs.
      enableServiceLinks: false
      # 5 s before the stop, then at most 10 s for open requests and 10 s for the remaining coupons.
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise each start would make the private files of Dibs accessible to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: dibs
      containers:
        - name: dibs
          image: dibs
          envFrom:
            - configMapRef:
                name: dibs
          env:
            - name: DIBS_ADMIN_KEY
              valueFrom:
                secretKeyRef:
                  name: dibs
                  key: admin-key
          ports:
            - name: http
              containerPort: 8080
          # Allows 6 s of failures, so that a short failover of the database removes no node.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            failureThreshold: 3
          # A node that downloads a long log is not ready for minutes, but must not be killed.
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop:
              # The Service needs this time to notice that the node is going.
              sleep:
                seconds: 5
          # Without a CPU limit: throttling would delay all claims of a commit.
          resources:
            requests:
              # These fit a machine with two cores and 2 GiB, of which Kubernetes and its own pods reserve a part.
              cpu: "1"
              memory: 512Mi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/dibs
            - name: secret
              mountPath: /etc/dibs
              readOnly: true
            - name: table
              mountPath: /etc/dibs-table
              readOnly: true
      volumes:
        - name: secret
          secret:
            secretName: dibs
            # Root owns the files, so the group must be able to read them.
            defaultMode: 0440
        - name: table
          configMap:
            name: dibs-table
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
---
# For your backend and your staff: the whole API, the console and the metrics. Do not publish it.
apiVersion: v1
kind: Service
metadata:
  name: dibs-staff
spec:
  selector:
    app.kubernetes.io/name: dibs
  ports:
    - name: http
      port: 80
      targetPort: http
---
# Draining machines stops one node at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dibs
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: dibs
