package explain

import (
	"errors"
	"math"
	"strings"

	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/rule"
)

// This file lets the RBAC evaluator judge all requests of a client at once; see [Check.AnyRequest].

// OtherPort stands for the ports that no Service names, in a check of any request.
const OtherPort = math.MaxUint16

// errUndecided is the third value of a match, after true and false: it depends on the request.
var errUndecided = errors.New("the result depends on the request")

// Condition is a policy rule that matches only some of a client's requests.
type Condition struct {
	// Rule is the name under which Envoy has it.
	Rule string
	// Denies is set if it denies the requests that match. Otherwise only requests that match such a rule are allowed.
	Denies bool
	// Matches is equal for rules that match the same requests of the client.
	Matches string
}

func conditionOf(rules *rbacv3.RBAC, name string, c caller) Condition {
	p := rules.GetPolicies()[name]
	varying := &rbacv3.Policy{Permissions: p.GetPermissions()}
	if _, err := anyOf(p.GetPrincipals(), c, means); err != nil {
		varying.Principals = p.GetPrincipals()
	}
	return Condition{Rule: name, Denies: rules.GetAction() == rbacv3.RBAC_DENY, Matches: string(rule.Encode(varying))}
}

// seenBy returns the caller for one RBAC policy. The built-in ones judge a plain request, because no user wrote their conditions.
func (c caller) seenBy(policy string) caller {
	if policy == translate.DotSegmentsPolicy || !strings.Contains(policy, "/") {
		c.conditions = nil
	}
	return c
}

func permissionVaries(p *rbacv3.Permission, c caller) bool {
	switch p.GetRule().(type) {
	case *rbacv3.Permission_Header, *rbacv3.Permission_UrlPath, *rbacv3.Permission_DestinationIp, *rbacv3.Permission_RequestedServerName:
		return true
	case *rbacv3.Permission_DestinationPort, *rbacv3.Permission_DestinationPortRange:
		return c.server.Port() == OtherPort
	}
	return false
}

func principalVaries(p *rbacv3.Principal) bool {
	switch p.GetIdentifier().(type) {
	case *rbacv3.Principal_Header, *rbacv3.Principal_UrlPath, *rbacv3.Principal_SourcedMetadata,
		*rbacv3.Principal_DirectRemoteIp, *rbacv3.Principal_RemoteIp:
		return true
	}
	return false
}
