# Calls echo in another cluster every night. The pod gets a sidecar like any other, and needs nothing to start or stop it.
apiVersion: v1
kind: ServiceAccount
metadata: {name: report, namespace: shop}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report, namespace: shop}
spec:
  schedule: "0 3 * * *"
  jobTemplate:
    spec:
      template:
        spec:
          serviceAccountName: report
          restartPolicy: Never
          containers:
          - name: report
            image: curlimages/curl
            command: [curl, -fsS, "http://echo.shop.svc.clusterset.local/"]
