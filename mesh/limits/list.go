package limits

import "time"

const (
	day = 24 * time.Hour
	mib = "MiB"
)

// All is the list, in the order of the manual. Where a Size repeats another package's constant, a test there compares them.
var All = []*Limit{
	RootCA, IntermediateCA, CorporateChain, RootKeyStore, ProxyCertificate, GatewayCertificate, GatewayCA, GatewayCRL,
	WebhookCertificate, EtcdClientCertificate, EtcdServerCertificate, EtcdCA, Credential, CredentialCA, LinkRoot, BundleCertificate,
	ReusableToken, VaultToken, VaultTokenLifetime,
	EmbeddedEtcd, ExternalEtcd, MachineSpace, Disk, StateSecret, AuditLog, WorkloadCertificates, StoredSecrets, Credentials,
	Enrollments, EnrollmentTokens, MachineObjects, VirtualIPs, ClusterIPs, EdgePorts, SharedSlots, Exports, Members, ReservedNames,
	Links, DocumentSize, MetricSeries, TokenMachines,
}

// What expires.
var (
	RootCA = &Limit{
		ID: "root-ca", What: "root CA", Kind: Expires, Margin: 365 * day, Fatal: true,
		Check: "root", Worded: true, Alert: "IsthmusRootExpires", Fix: "run isthmus trust rotate on the authority cluster",
	}
	IntermediateCA = &Limit{
		ID: "intermediate-ca", What: "intermediate CA", Kind: Expires, Margin: 30 * day, Fatal: true,
		Check: "certificate", Worded: true, Alert: "IsthmusIntermediateExpires", Fix: "check that the authority cluster is reachable",
	}
	CorporateChain = &Limit{
		ID: "corporate-chain", What: "corporate CA's chain", Kind: Expires, Margin: 30 * day, Fatal: true,
		Check: "corporate-ca", Worded: true, Alert: "IsthmusCorporateCertificateExpires",
		Fix: "renew it on the authority cluster: isthmus trust root csr, then isthmus trust root import",
	}
	RootKeyStore = &Limit{
		ID: "root-key-store", What: "Vault or signer command", Kind: Stops,
		Check: "root-key", Worded: true, Alert: "IsthmusRootKeyUnavailable",
		Fix: "check that the key store is running and that this control plane may use the key",
	}
	VaultToken = &Limit{
		ID: "vault-token", What: "renewal of the Vault token", Kind: Stops,
		Fix: "check that Vault is available, and replace the token in --vault-token-file if it has ended; that needs no restart",
	}
	VaultTokenLifetime = &Limit{
		ID: "vault-token-lifetime", What: "Vault token", Kind: Expires, Margin: 7 * day, Check: "vault-token",
		Fix: "replace the token in --vault-token-file with a periodic one; that needs no restart",
	}
	ProxyCertificate = &Limit{
		ID: "proxy-certificate", What: "proxy certificate", Kind: Expires, Margin: 2 * time.Hour, Alert: "IsthmusLeafExpires",
		Fix: "the proxy's log shows why the renewal fails; a restart requests a new certificate",
	}
	GatewayCertificate = &Limit{
		ID: "gateway-certificate", What: "certificate in a TLS Secret", Kind: Expires, Margin: 7 * day,
		Check: "secrets", Worded: true, Fix: replaceSecret,
	}
	GatewayCA = &Limit{
		ID: "gateway-ca", What: "CA in a TLS Secret", Kind: Expires, Margin: 30 * day, Check: "secrets", Fix: replaceSecret,
	}
	GatewayCRL = &Limit{
		ID: "gateway-crl", What: "CRL in a TLS Secret", Kind: Expires, Margin: 7 * day, Check: "secrets", Fix: replaceSecret,
	}
	WebhookCertificate = &Limit{
		ID: "webhook-certificate", What: "webhook certificate", Kind: Expires, Margin: 30 * day, Fatal: true,
		Fix: "the control plane's log shows why the renewal fails; pods cannot be injected after the expiry",
	}
	EtcdClientCertificate = &Limit{
		ID: "etcd-client-certificate", What: "etcd client certificate", Kind: Expires, Margin: 30 * day, Fatal: true,
		Check: etcdCheck, Explains: "disk", Fix: "replace the files of --etcd-cert and --etcd-key on every replica; they need no restart",
	}
	EtcdServerCertificate = &Limit{
		ID: "etcd-server-certificate", What: "etcd server certificate", Kind: Expires, Margin: 30 * day, Fatal: true,
		Check: etcdCheck, Explains: "disk", Fix: "replace that etcd member's client and peer certificates",
	}
	EtcdCA = &Limit{
		ID: "etcd-ca", What: "etcd CA", Kind: Expires, Margin: 90 * day, Fatal: true, Check: etcdCheck, Explains: "disk",
		Fix: "add a new CA to --etcd-ca and to etcd's trusted CAs, then replace the certificates that the old one signed",
	}
	Credential = &Limit{
		ID: "credential", What: "admin or observer credential", Kind: Expires, Margin: 7 * day,
		Fix: "create a new credential with the same name, or revoke this one if it is no longer needed",
	}
	CredentialCA = &Limit{
		ID: "credential-ca", What: "CA of those credentials", Kind: Expires, Margin: 90 * day,
		Fix: "replace the CA, and create the credentials again (docs/reference/limits.md)",
	}
	LinkRoot = &Limit{
		ID: "link-root", What: "linked trust domain's root CA", Kind: Expires, Margin: 30 * day,
		Fix: "have that trust domain publish a new root CA; isthmus federation link list shows the state of its bundle endpoint",
	}
	BundleCertificate = &Limit{
		ID: "bundle-certificate", What: "bundle endpoint's certificate", Kind: Expires, Margin: 30 * day,
		Fix: "run isthmus federation serve-bundle with a renewed certificate",
	}
	ReusableToken = &Limit{
		ID: "reusable-token", What: "reusable enrollment token", Kind: Expires, Margin: 7 * day, Check: "machine-tokens", Fix: replaceToken,
	}
)

const (
	etcdCheck     = "etcd-certificates"
	replaceSecret = "replace the Secret under the same name"
	replaceToken  = "give the group a new token, then revoke this one: isthmus machine token revoke"
)

// What fills.
var (
	EmbeddedEtcd = &Limit{
		ID: "embedded-etcd", What: "embedded etcd's quota", Unit: mib, Share: 0.8, Fatal: true, Check: "disk",
		Fix: "delete objects that you do not need; the control plane then frees the space by itself, if the disk can hold a copy of the database",
	}
	ExternalEtcd = &Limit{
		ID: "external-etcd", What: "external etcd's quota", Unit: mib, Share: 0.8, Fatal: true, Check: "disk",
		Fix: "run etcdctl compact, etcdctl defrag --cluster and etcdctl alarm disarm, and start etcd with --auto-compaction-retention",
	}
	MachineSpace = &Limit{
		ID: "machine-space", What: "machines' part of etcd's quota", Unit: mib, Check: "registry-quota",
		Fix: "delete unused objects, or compact an external etcd; only administrators can write to the last quarter of the quota",
	}
	Disk = &Limit{
		ID: "disk", What: "disk of the data directory", Unit: mib, Spare: 1 << 30, Fatal: true, Worded: true,
		Fix: "free some space; changes are rejected when the disk is full",
	}
	StateSecret = &Limit{
		ID: "state-secret", What: "largest state file in Secrets", Size: 20 << 20, Unit: mib, Check: "disk",
		Fix: "run fewer workloads under new names, or export fewer services to this cluster",
	}
	AuditLog = &Limit{
		ID: "audit-log", What: "bytes of the audit log", Check: "root-key", Worded: true,
		Fix: "make the root CA key's store available; the log needs a signature to drop its oldest entries",
	}
	WorkloadCertificates = &Limit{
		ID: "workload-certificates", What: "unexpired workload certificates", Check: "ledger", Worded: true,
		Fix: "start fewer workloads under new names",
	}
	StoredSecrets = &Limit{
		ID: "stored-secrets", What: "TLS Secrets on plain machines", Size: 10_000, Fix: "delete unused ones: isthmus secret delete",
	}
	Credentials = &Limit{ID: "credentials", What: "admin or observer credentials", Size: 1000, Fix: "revoke unused credentials"}
	Enrollments = &Limit{
		ID: "enrollments", What: "enrolled machines", Share: 0.8, Check: "machine-limit", Worded: true, Fix: "revoke machines that are gone",
	}
	EnrollmentTokens = &Limit{
		ID: "enrollment-tokens", What: "open enrollment tokens", Fix: "revoke unused tokens: isthmus machine token revoke",
	}
	TokenMachines = &Limit{
		ID: "token-machines", What: "machines of a reusable token", Share: 0.8, Check: "machine-tokens", Fix: replaceToken,
	}
	MachineObjects = &Limit{
		ID: "machine-objects", What: "objects that machines register", Check: "machine-quota", Worded: true, Fix: "remove unused workloads",
	}
	VirtualIPs = &Limit{
		ID: "virtual-ips", What: "virtual IPs", Check: "addresses", Worded: true, Fix: "export fewer services to this cluster",
	}
	ClusterIPs = &Limit{
		ID: "cluster-ips", What: "cluster IPs for imports", Check: "cluster-ip-quota", Worded: true,
		Fix: "export fewer services to this cluster, or add a ServiceCIDR",
	}
	EdgePorts = &Limit{
		ID: "edge-ports", What: "edge ports", Check: "edge-port-quota", Worded: true,
		Fix: "export fewer ports to this cluster, or widen the Helm value edge.ports",
	}
	SharedSlots = &Limit{
		ID: "shared-slots", What: "pods in shared slots times ports", Size: 4096,
		Fix: "export fewer ports or split the service; beyond the limit, other clusters' sticky sessions select a slot instead of a pod",
	}
	Exports       = &Limit{ID: "exports", What: "exported services", Size: 10_000, Fix: "export fewer services"}
	Members       = &Limit{ID: "members", What: "members", Size: 1000, Fix: "evict clusters that are gone: isthmus cluster evict"}
	ReservedNames = &Limit{
		ID: "reserved-names", What: "reserved names of former members", Size: 10_000,
		Fix: "let replaced clusters rejoin under their names: isthmus cluster token create NAME --rejoin",
	}
	Links        = &Limit{ID: "links", What: "trust-domain links", Size: 16, Fix: "remove unused links"}
	DocumentSize = &Limit{
		ID: "document-size", What: "bytes of the federation document", Size: 1 << 20,
		Fix: "evict clusters that are gone, and grant members fewer namespaces by name",
	}
	MetricSeries = &Limit{
		ID: "metric-series", What: "traffic metric series", Check: "telemetry-store", Worded: true,
		Fix: "further traffic is counted without workload and service labels; 'isthmus stat cluster' shows which cluster has many clients",
	}
)
