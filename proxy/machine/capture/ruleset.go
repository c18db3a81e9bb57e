//go:build linux

package capture

import (
	"fmt"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// ruleset is a table of the machine's firewall. It reads each chain and set once.
type ruleset struct {
	conn   *nftables.Conn // nil for iptables-legacy, whose chains are all present
	table  *nftables.Table
	chains map[string][]*nftables.Rule
	sets   map[string][]nftables.SetElement
}

func newRuleset(conn *nftables.Conn, table *nftables.Table) *ruleset {
	return &ruleset{conn, table, map[string][]*nftables.Rule{}, map[string][]nftables.SetElement{}}
}

func (r *ruleset) rules(chain string) (rules []*nftables.Rule, err error) {
	rules, known := r.chains[chain]
	if !known && r.conn != nil {
		if rules, err = r.conn.GetRules(r.table, &nftables.Chain{Name: chain}); err == nil {
			r.chains[chain] = rules
		}
	}
	return rules, err
}

func (r *ruleset) elements(set string) (elements []nftables.SetElement, err error) {
	elements, known := r.sets[set]
	if !known {
		if elements, err = r.conn.GetSetElements(&nftables.Set{Table: r.table, Name: set}); err == nil {
			r.sets[set] = elements
		}
	}
	return elements, err
}

// reachable returns the rules of a chain, and of the chains that it can jump to.
func (r *ruleset) reachable(chain string) (all []*nftables.Rule, err error) {
	seen := map[string]bool{"": true}
	for queue := []string{chain}; len(queue) > 0; queue = queue[1:] {
		if seen[queue[0]] {
			continue
		}
		seen[queue[0]] = true
		rules, err := r.rules(queue[0])
		if err != nil {
			return nil, fmt.Errorf("read chain %s: %w", queue[0], err)
		}
		all = append(all, rules...)
		for _, rule := range rules {
			for _, e := range rule.Exprs {
				if v, ok := e.(*expr.Verdict); ok {
					queue = append(queue, v.Chain)
				} else if l, ok := e.(*expr.Lookup); ok && isVerdictMap(l) {
					elements, _ := r.elements(l.SetName) // the tracer treats an unreadable map as uncertain
					for _, element := range elements {
						queue = append(queue, verdictOf(element).Chain)
					}
				}
			}
		}
	}
	return all, nil
}

// isForeign reports whether a base chain of another program sees IPv4 packets.
func isForeign(c *nftables.Chain) bool {
	ours := strings.HasPrefix(c.Table.Name, tablePrefix)
	return c.Hooknum != nil && !ours && (c.Table.Family == nftables.TableFamilyINet || c.Table.Family == nftables.TableFamilyIPv4)
}
