# A cluster of three pods of `septa node`. docs/cli/kubernetes.md explains it.
apiVersion: v1
kind: Service
metadata:
  name: shop-headless
spec:
  clusterIP: None
  # Pods must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: septa, port: 4001 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3
  strategy:
    # An old pod leaves only after a new one holds its share.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9100"
        prometheus.io/path: /metrics
    spec:
      # Longer than the leave timeout of 25 s.
      terminationGracePeriodSeconds: 40
      securityContext: { runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532 }
      # Two pods on one host can hold both copies of a key.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: shop }
      containers:
        - name: septa
          image: your-image
          command: ["septa", "node", "--cluster", "shop", "--key-file", "/etc/septa/key", "--seed", "/dns4/shop-headless/tcp/4001", "--listen", "/ip4/0.0.0.0/tcp/4001", "--socket", "/run/septa/node.sock", "--http", "0.0.0.0:9100", "--cache-memory", "64Mi", "--state-memory", "16Mi"]
          ports:
            - { name: septa, containerPort: 4001 }
            - { name: http, containerPort: 9100 }
          readinessProbe:
            httpGet: { path: /ready, port: http }
            periodSeconds: 3
            timeoutSeconds: 2
          livenessProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            # A restart loses the pod's copies, so a short stall must not cause one.
            failureThreshold: 6
          lifecycle:
            preStop:
              exec:
                command: ["septa", "leave", "--socket", "/run/septa/node.sock"]
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            # The sum is in docs/cli/kubernetes.md. Raise it with --cache-memory and --state-memory.
            limits: { memory: 1024Mi }
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false }
          volumeMounts:
            - { name: key, mountPath: /etc/septa, readOnly: true }
            - { name: run, mountPath: /run/septa }
      volumes:
        - name: key
          secret: { secretName: shop-key, defaultMode: 0440 }
        - name: run
          emptyDir: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: shop }
