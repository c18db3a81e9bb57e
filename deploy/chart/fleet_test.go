package chart

import "testing"

func TestInvitationsRoleReadsOnlyTheirSecrets(t *testing.T) {
	for rows, want := range map[string]string{
		`[]`:                                    "",
		`[{name: "*"}, {name: 1}, x, null, {}]`: "",
		`[{name: b}, {name: a}, {name: b}]`:     "resourceNames:[isthmus-join-a isthmus-join-b] ",
	} {
		rendered, err := renderFile(t, "federation: {invite: "+rows+"}")
		if err != nil {
			t.Fatal(err)
		}
		expectValues(t, rendered, map[string]string{"Role/isthmus-invitations rules": want, "ConfigMap/isthmus-invitations data.invite": "["})
	}
}

func TestProxyTagsKeepTheirSpelling(t *testing.T) {
	rendered, err := renderFile(t, `proxy: {tags: {"*": &old 1.10, a: 010, b: *old, c: 12345e67, gone: x}}`,
		"proxy.tags.d=2,proxy.tags.gone=null,proxy.tags.e=")
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"tags":{"*":"1.10","a":"010","b":"1.10","c":"12345e67","d":"2","e":""}}`
	expectValues(t, rendered, map[string]string{"Deployment/isthmus-controlplane spec.template.spec.containers.0.args": want})
}

func TestTrafficPolicyReachesProvisioner(t *testing.T) {
	rendered, err := renderFile(t, "gatewayAPI: {externalTrafficPolicy: Cluster}")
	if err != nil {
		t.Fatal(err)
	}
	const want = `"externalTrafficPolicy":"Cluster"`
	expectValues(t, rendered, map[string]string{"Deployment/isthmus-provisioner spec.template.spec.containers.0.args": want})
}
