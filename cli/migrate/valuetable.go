package migrate

import "strings"

// The paths in this file are Helm values of Istio's charts. A path stands for everything below it.

// counterparts are the values that our chart has too.
var counterparts = map[string]string{
	"meshConfig.defaultConfig.terminationDrainDuration":       "injection.terminationDrainDuration",
	"meshConfig.defaultConfig.concurrency":                    "proxy.concurrency",
	"meshConfig.enablePrometheusMerge":                        "proxy.mergeMetrics",
	"global.proxy.resources":                                  "proxy.resources",
	"global.proxy.logLevel":                                   "proxy.logLevel",
	"global.proxy.includeIPRanges":                            "proxy.includeIPRanges",
	"global.proxy.excludeIPRanges":                            "proxy.excludeIPRanges",
	"global.proxy.includeInboundPorts":                        "proxy.includeInboundPorts",
	"global.proxy.excludeInboundPorts":                        "proxy.excludeInboundPorts",
	"global.proxy.includeOutboundPorts":                       "proxy.includeOutboundPorts",
	"global.proxy.excludeOutboundPorts":                       "proxy.excludeOutboundPorts",
	"global.proxy.clusterDomain":                              "clusterDomain",
	"env.ISTIO_DUAL_STACK":                                    "dualStack",
	"meshConfig.defaultConfig.proxyMetadata.ISTIO_DUAL_STACK": "dualStack",
	"cni.enabled":                                             "cni.enabled",
	"cni.cniNetnsDir":                                         "cni.netnsDir",
}

// istioDefaults are the defaults that are not empty, of the values that are not harmless.
var istioDefaults = map[string]string{
	"global.proxy.logLevel": "warning", "global.proxy.includeIPRanges": "*", "global.proxy.includeInboundPorts": "*",
	"global.proxy.clusterDomain": defaultDomain, "global.proxy.autoInject": "enabled", "global.proxy.tracer": "none",
	"global.proxy.privileged": "false", "global.proxy.statusPort": "15020", "global.proxy.enableCoreDump": "false",
	"global.mountMtlsCerts": "false", "global.pilotCertProvider": "istiod", "global.sts.servicePort": "0", "global.logAsJson": "false",
	"global.externalIstiod": "false", "global.configCluster": "false", "global.configValidation": "true",
	"global.networkPolicy.enabled": "false", "istiodRemote.enabled": "false", "istiodRemote.enabledLocalInjectorIstiod": "false",
	"sidecarInjectorWebhook.enableNamespacesByDefault": "false", "sidecarInjectorWebhook.rewriteAppHTTPProbe": "true",
	"sidecarInjectorWebhook.reinvocationPolicy": "Never", "telemetry.v2.stackdriver.enabled": "false", "traceSampling": "1",
	"cni.enabled": "false", "cni.cniNetnsDir": "/var/run/netns", "meshConfig.enablePrometheusMerge": "true",
	"meshConfig.defaultConfig.drainDuration": "45s", "env.ISTIO_DUAL_STACK": "false",
	"meshConfig.defaultConfig.proxyMetadata.ISTIO_DUAL_STACK": "false", labelPrecedence: "namespace",
}

// labelPrecedence is "pod" if a pod's revision label selects Istio's injector even in a namespace of another revision.
const labelPrecedence = "sidecarInjectorWebhook.revisionLabelPrecedence"

// harmless are the values that change nothing for applications once Istio is gone.
var harmless = strings.Fields(
	// They configure istiod's own pods, and how they are installed.
	`affinity autoscaleBehavior autoscaleEnabled autoscaleMax autoscaleMin base configMap cpu defaultRevision deploymentAnnotations
	deploymentLabels enabled experimental initContainers ipFamilies ipFamilyPolicy keepaliveMaxServerConnectionAge memory nodeSelector
	ownerName pdb podAnnotations podLabels replicaCount resources revision revisionTags rollingMaxSurge rollingMaxUnavailable
	seccompProfile serviceAccountAnnotations serviceAnnotations sidecarInjectorWebhookAnnotations taint terminationGracePeriodSeconds
	tolerations topologySpreadConstraints volumeMounts volumes istiodRemote.injectionPath global.defaultPodDisruptionBudget
	global.defaultResources global.enableReaderRBAC global.istiod global.logging global.omitSidecarInjectorConfigMap
	global.operatorManageWebhooks global.priorityClassName global.resourceScope env.CLOUD_PLATFORM ` +
		// They select Istio's images, and start its proxy or its CNI plugin.
		`hub image tag variant global.hub global.imagePullPolicy global.imagePullSecrets global.nativeNftables global.tag global.variant
	global.proxy.componentLogLevel global.proxy.image global.proxy.readinessFailureThreshold global.proxy.readinessInitialDelaySeconds
	global.proxy.readinessPeriodSeconds global.proxy.startupProbe global.proxy_init global.sds cni.chained cni.cniBinDir cni.cniConfDir
	cni.cniConfFileName cni.provider env.PILOT_ENABLE_ALPN_FILTER env.PILOT_ENABLE_METADATA_EXCHANGE ` +
		// Clients use no unready pod with either value.
		`env.PILOT_AUTO_SEND_UNHEALTHY_ENDPOINTS ` +
		// They select other values, which are judged themselves, or the plan finds their effect in the cluster's objects.
		`compatibilityVersion platform profile global.platform global.profile global.istioNamespace global.meshID global.multiCluster
	global.network global.waypoint trustedZtunnelName trustedZtunnelNamespace gateways.istio-egressgateway gateways.istio-ingressgateway
	telemetry.enabled telemetry.v2.enabled telemetry.v2.prometheus ` +
		// They connect Istio's proxies to istiod and to each other, or ask for what our sidecars always do.
		`meshConfig.caCertificates meshConfig.verifyCertificateAtClient meshConfig.proxyListenPort meshConfig.proxyInboundListenPort
	meshConfig.hboneIdleTimeout meshConfig.defaultConfig.binaryPath meshConfig.defaultConfig.configPath
	meshConfig.defaultConfig.discoveryAddress meshConfig.defaultConfig.image meshConfig.defaultConfig.meshId
	meshConfig.defaultConfig.serviceCluster meshConfig.defaultConfig.proxyHeaders.metadataExchangeHeaders
	meshConfig.defaultConfig.proxyMetadata.CLOUD_PLATFORM meshConfig.defaultConfig.proxyMetadata.ISTIO_META_DNS_AUTO_ALLOCATE
	meshConfig.defaultConfig.proxyMetadata.ISTIO_META_DNS_CAPTURE meshConfig.defaultConfig.proxyMetadata.PROXY_CONFIG_XDS_AGENT
	env.ISTIO_MULTIROOT_MESH global.proxy.holdApplicationUntilProxyStarts`)
