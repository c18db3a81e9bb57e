package translate

import (
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// What the tests outside of the package name.
const (
	InboundListener = inboundListener
	NobodysKey      = nobodysKey
)

// CallersOf are who may call a port of these services: any member but refused, or clusters.
func CallersOf(t *mesh.Trust, services []*mesh.Service) (any bool, clusters, refused []mesh.ClusterName) {
	c := newView(t).callers(services, t.Refused)
	return c.any, c.clusters, c.refused
}

// CallerRegex matches who may call a port of these services.
func CallerRegex(t *mesh.Trust, services []*mesh.Service) string {
	v := newView(t)
	return v.callerRegex(v.callers(services, t.Refused))
}

// AppName is the application's cluster for a protocol.
func AppName(number uint32, protocol mesh.Protocol) string {
	return (&appPort{number: number}).name(protocol)
}

// Meant are those of some identities that the callers of an object's first rule are: by the regular expression of the RBAC
// filter, and by the patterns of the handshake.
func Meant(t *mesh.Trust, a *rule.Access, identities []string) (rbac, handshake []string) {
	v := newView(t)
	callers := &a.Rules[0].HTTP.Peers[0].Callers[0]
	re := regexp.MustCompile(`^(?:` + v.named(callers).GetFilterState().GetStringMatch().GetSafeRegex().GetRegex() + `)$`)
	for _, id := range identities {
		if re.MatchString(id) {
			rbac = append(rbac, id)
		}
		if inHandshake(v.identities(callers), id) {
			handshake = append(handshake, id)
		}
	}
	return rbac, handshake
}

// ShakesHands tells whether an identity may call a TCP port of these services as far as the handshake asks, if policies do.
func ShakesHands(t *mesh.Trust, services []*mesh.Service, id string) bool {
	v := newView(t)
	return inHandshake(v.callerIdentities(v.callers(services, t.Refused)), id)
}

func inHandshake(all []string, id string) bool {
	return slices.ContainsFunc(all, func(like string) bool {
		// Lua's patterns differ from regular expressions in nothing but how they quote.
		pattern := strings.NewReplacer("%.", `\.`, "%-", "-").Replace(patternOf(like, luaQuote, "[a-z0-9-]+"))
		return regexp.MustCompile("^spiffe://" + pattern + "$").MatchString(id)
	})
}
