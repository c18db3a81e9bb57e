apiVersion: v1
kind: Pod
metadata:
  name: sample
  namespace: default
  generateName: sample-6d4cf56db6-
  labels:
    app: sample
    version: v1
    pod-template-hash: 6d4cf56db6
    app.kubernetes.io/name: sample
    app.kubernetes.io/managed-by: Helm
  ownerReferences:
  - {apiVersion: apps/v1, kind: ReplicaSet, name: sample-6d4cf56db6, uid: 3f1c1a52-7d0e-4b55-9c43-0c6f1d2a8e17, controller: true}
spec:
  containers:
  - name: app
    image: registry.example.com/team/app:1.2.3
    ports: [{name: http, containerPort: 8080}]
    readinessProbe: {httpGet: {path: /healthz, port: 8080}}
    livenessProbe: {httpGet: {path: /healthz, port: 8080}}
    resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 256Mi}}
    env:
    - {name: SETTING_NUMBER_0, value: value-of-setting-0}
    - {name: SETTING_NUMBER_1, value: value-of-setting-1}
    - {name: SETTING_NUMBER_2, value: value-of-setting-2}
    - {name: SETTING_NUMBER_3, value: value-of-setting-3}
    - {name: SETTING_NUMBER_4, value: value-of-setting-4}
    - {name: SETTING_NUMBER_5, value: value-of-setting-5}
    - {name: SETTING_NUMBER_6, value: value-of-setting-6}
    - {name: SETTING_NUMBER_7, value: value-of-setting-7}
    - {name: SETTING_NUMBER_8, value: value-of-setting-8}
    - {name: SETTING_NUMBER_9, value: value-of-setting-9}
