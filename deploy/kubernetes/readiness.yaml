# A pod that gets no requests while its node is critical, dead or a zombie.
# docs/reference/kubernetes.md describes when to use it.
# Change the images, and the monitor.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: shop}
  template:
    metadata:
      labels: {app.kubernetes.io/name: shop}
    spec:
      containers:
        - name: shop
          image: REGISTRY/shop:TAG
          # Kubernetes' own probes: is this container alive, and can it serve?
          livenessProbe:
            httpGet: {port: 8080, path: /health}
          readinessProbe:
            httpGet: {port: 8080, path: /ready}
        - name: node
          # The monitor's image, which has `ask`, with a shell: docker build --file Containerfile --build-arg BASE=debian:12-slim .
          image: REGISTRY/heartprobe:TAG
          # Process 1 ignores SIGTERM unless it has a handler, and would delay the pod's end by the whole grace period.
          command: [sh, -c, 'trap "exit 0" TERM; sleep infinity & wait']
          env:
            - name: NODE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          # 1: the node is critical, dead or a zombie. Any other exit code is no reason to take pods out: the monitor may be away.
          readinessProbe:
            exec:
              command: [sh, -c, 'heartprobe ask "$NODE" --url http://mon-1.example.org:9862; test $? -ne 1']
            periodSeconds: 5
            timeoutSeconds: 2
