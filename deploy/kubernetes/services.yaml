# For customers: point your Ingress, which adds TLS, at this Service. It has neither the console nor the staff API.
# Any ready node can answer any request.
apiVersion: v1
kind: Service
metadata:
  name: dibs
spec:
  selector:
    app.kubernetes.io/name: dibs
  ports:
    - name: http
      port: 80
      targetPort: public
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
# Gives each node a name of its own, such as dibs-0.dibs-nodes.
apiVersion: v1
kind: Service
metadata:
  name: dibs-nodes
spec:
  selector:
    app.kubernetes.io/name: dibs
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - name: http
      port: 8080
      targetPort: http
