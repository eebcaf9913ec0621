# Keeps a continuous backup of the cluster of kubernetes.yaml in S3, for 7 days. Set `image` and the bucket, write the AWS
# variables, such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION, to aws.env, and run:
#   flotilla token create archive --role backup > token
#   kubectl create secret generic flotilla-archive --from-file cluster/ca.pem --from-file token && rm token
#   kubectl create secret generic flotilla-archive-aws --from-env-file aws.env
#   kubectl apply -f config/deploy/kubernetes-archive.yaml
# Restore with: flotilla restore s3://BUCKET/PATH --at TIME --credentials
# The rest is generated from helm/ by `npm run manifests`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: flotilla-archive
  labels:
    app.kubernetes.io/component: archive
    app.kubernetes.io/instance: flotilla
    app.kubernetes.io/name: flotilla-archive
    app.kubernetes.io/version: 0.10.0
spec:
  # A second pod during an update does no harm.
  replicas: 1
  selector:
    matchLabels: { app.kubernetes.io/name: flotilla-archive }
  template:
    metadata:
      labels:
        app.kubernetes.io/component: archive
        app.kubernetes.io/instance: flotilla
        app.kubernetes.io/name: flotilla-archive
        app.kubernetes.io/version: 0.10.0
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: archive
          image: flotilla:0.10.0
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          args:
            - backup
            - "s3://backups/flotilla"
            - --follow
            - --credentials
          env:
            - { name: FLOTILLA_SERVER, value: 'flotilla:7001' }
            - { name: FLOTILLA_CA, value: /etc/flotilla/ca.pem }
            - { name: FLOTILLA_TOKEN_FILE, value: /etc/flotilla/token }
          envFrom:
            - secretRef: { name: flotilla-archive-aws }
          volumeMounts:
            - { name: credentials, mountPath: /etc/flotilla, readOnly: true }
            # `restore` and `import` assemble a point of the archive here.
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: credentials, secret: { secretName: flotilla-archive, defaultMode: 288 } } # 0440
