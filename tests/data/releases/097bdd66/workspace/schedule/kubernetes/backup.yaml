---
# Saves a backup each night from inside the cluster to an S3 bucket, without inventory and SSH. The backup contains only
# the database: keep the CAs and the API server's encryption configuration elsewhere.
#
# Before you apply this file, set image, endpoints, name, bucket and public key (age1...), and create the Secrets:
#   kubectl create secret generic nornir-etcd-client --from-file=ca.crt --from-file=tls.crt --from-file=tls.key
#   kubectl create secret generic nornir-etcd-store --from-env-file=FILE
# FILE has AWS_ACCESS_KEY_ID=..., AWS_SECRET_ACCESS_KEY=... and AWS_DEFAULT_REGION=....
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nornir-etcd-backup
  labels: &labels
    app.kubernetes.io/name: nornir-etcd
    app.kubernetes.io/component: backup
spec:
  # Avoid 21:00 to 04:00: when summer time begins or ends, each of these hours is skipped or repeated in some zone.
  schedule: "41 4 * * *"
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 600
  successfulJobsHistoryLimit: 3
  failedJobsHistoryLimit: 3
  jobTemplate:
    metadata:
      labels: *labels
    spec:
      backoffLimit: 1
      activeDeadlineSeconds: 7200
      template:
        metadata:
          labels: *labels
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: backup
              image: REGISTRY/nornir-etcd:VERSION  # replace this name, which is invalid on purpose
              imagePullPolicy: IfNotPresent
              command: [nornir-etcd]
              args:
                - backup
                - create
                - --endpoints=https://192.0.2.11:2379,https://192.0.2.12:2379,https://192.0.2.13:2379
                - --cacert=/etc/etcd/client/ca.crt
                - --cert=/etc/etcd/client/tls.crt
                - --key=/etc/etcd/client/tls.key
                - --set=deploy_name=example
                - --set=etcd_backup_store=s3://BUCKET/etcd
                - --set=etcd_backup_recipients=AGE_PUBLIC_KEY
              workingDir: /work
              envFrom:
                - secretRef:
                    name: nornir-etcd-store
              env:
                - name: HOME
                  value: /work
                - name: TMPDIR
                  value: /work
              resources:
                requests:
                  cpu: 100m
                  memory: 128Mi
                limits:
                  memory: 512Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - name: client
                  mountPath: /etc/etcd/client
                  readOnly: true
                - name: work
                  mountPath: /work
          volumes:
            - name: client
              secret:
                secretName: nornir-etcd-client
                defaultMode: 0440
            - name: work
              emptyDir:
                sizeLimit: 64Mi
