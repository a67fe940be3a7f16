# Each node keeps its replica of the log in a volume. So it notices if the database is restored from an older dump.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dibs
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: dibs
  replicas: 3
  # A node need not wait for another one.
  podManagementPolicy: Parallel
  serviceName: dibs-staff
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dibs
    spec:
      automountServiceAccountToken: false
      # Otherwise the Service `dibs` would add variables such as DIBS_PORT, which are not settings of Dibs.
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
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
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
            - name: DIBS_SECRET_FILE
              value: /etc/dibs/dibs-secret
            - name: DIBS_LEDGER_PASSWORD_FILE
              value: /etc/dibs/ledger-password
            - name: DIBS_PUBLIC_LISTEN
              value: 0.0.0.0:8081
          ports:
            - name: public
              containerPort: 8081
            - name: http
              containerPort: 8080
          # Allows 6 s of failures, so that a short failover of the database does not remove all nodes at once.
          readinessProbe:
            httpGet:
              path: /readyz
              port: public
            periodSeconds: 2
            timeoutSeconds: 1
            failureThreshold: 3
          # Only checks that the process answers. A node that reads a long log is not ready for minutes, but must not be
          # killed.
          livenessProbe:
            httpGet:
              path: /healthz
              port: public
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop:
              # The load balancers need this time to notice that the node is going.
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
      volumes:
        - name: secret
          secret:
            secretName: dibs
            # Root owns the files, so the group must be able to read them. Dibs logs a warning about this.
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
