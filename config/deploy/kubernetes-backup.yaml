# Backs up the cluster of kubernetes.yaml every night, and then deletes backups older than 14 days. Set `image`, then run:
#   flotilla token create backup --role backup > token
#   kubectl create secret generic flotilla-backup --from-file cluster/ca.pem --from-file token && rm token
#   kubectl apply -f config/deploy/kubernetes-backup.yaml
# Restore a file with: flotilla restore FILE --credentials
# The rest is generated from helm/ by `npm run manifests`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: flotilla-backup
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: flotilla
    app.kubernetes.io/name: flotilla-backup
    app.kubernetes.io/version: 0.10.0
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 100Gi }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: flotilla-backup
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: flotilla
    app.kubernetes.io/name: flotilla-backup
    app.kubernetes.io/version: 0.10.0
spec:
  schedule: "0 2 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      labels:
        app.kubernetes.io/component: backup
        app.kubernetes.io/instance: flotilla
        app.kubernetes.io/name: flotilla-backup
        app.kubernetes.io/version: 0.10.0
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels:
            app.kubernetes.io/component: backup
            app.kubernetes.io/instance: flotilla
            app.kubernetes.io/name: flotilla-backup
            app.kubernetes.io/version: 0.10.0
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: backup
              image: flotilla:0.10.0
              resources:
                limits:
                  memory: 1Gi
                requests:
                  cpu: 250m
                  memory: 256Mi
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                readOnlyRootFilesystem: true
              workingDir: /backups
              command: [sh, -ec]
              # The second command also deletes the partial files of killed runs.
              args:
                - |
                  flotilla backup --credentials --timeout 30s "flotilla-`date -u +%Y%m%dT%H%M%SZ`.ndjson.gz"
                  find . -maxdepth 1 -type f -name '*flotilla-*.ndjson.gz*' -mtime +13 -delete
              env:
                - { name: FLOTILLA_SERVER, value: 'flotilla:7001' }
                - { name: FLOTILLA_CA, value: /etc/flotilla/ca.pem }
                - { name: FLOTILLA_TOKEN_FILE, value: /etc/flotilla/token }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: credentials, mountPath: /etc/flotilla, readOnly: true }
          volumes:
            - { name: backups, persistentVolumeClaim: { claimName: flotilla-backup } }
            - { name: credentials, secret: { secretName: flotilla-backup, defaultMode: 288 } } # 0440
