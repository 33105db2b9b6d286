// SPDX-License-Identifier: Apache-2.0

package hook

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// Placement is the part of a pod's spec that decides on which nodes a DaemonSet runs it.
type Placement struct {
	NodeSelector map[string]string `json:",omitempty"`
	Tolerations  []toleration      `json:",omitempty"`
	Affinity     struct {
		NodeAffinity struct {
			Required *struct{ NodeSelectorTerms []term } `json:"requiredDuringSchedulingIgnoredDuringExecution"`
		}
	}
}

type (
	taint      struct{ Key, Value, Effect string }
	toleration struct{ Key, Operator, Value, Effect string }
	term       struct{ MatchExpressions, MatchFields []requirement }
)

type requirement struct {
	Key, Operator string
	Values        []string
}

type node struct {
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Spec struct{ Taints []taint }
}

func (r requirement) holds(labels map[string]string) bool {
	value, has := labels[r.Key]
	switch r.Operator {
	case "In", "NotIn":
		return (has && slices.Contains(r.Values, value)) == (r.Operator == "In")
	case "Exists", "DoesNotExist":
		return has == (r.Operator == "Exists")
	}
	number, err := strconv.Atoi(value)
	bound, err2 := strconv.Atoi(strings.Join(r.Values, ","))
	return err == nil && err2 == nil && ((r.Operator == "Gt" && number > bound) || (r.Operator == "Lt" && number < bound))
}

func allHold(requirements []requirement, labels map[string]string) bool {
	return !slices.ContainsFunc(requirements, func(r requirement) bool { return !r.holds(labels) })
}

// An empty term matches no node.
func (t term) matches(n *node) bool {
	return len(t.MatchExpressions)+len(t.MatchFields) > 0 && allHold(t.MatchExpressions, n.Metadata.Labels) &&
		allHold(t.MatchFields, map[string]string{"metadata.name": n.Metadata.Name})
}

// Kubernetes lets the pods of a DaemonSet tolerate its own taints for the states of a node.
func (p *Placement) tolerates(t taint) bool {
	return t.Effect == "PreferNoSchedule" || strings.HasPrefix(t.Key, "node.kubernetes.io/") ||
		slices.ContainsFunc(p.Tolerations, func(o toleration) bool {
			return (o.Effect == "" || o.Effect == t.Effect) && (o.Key == "" || o.Key == t.Key) && (o.Operator == "Exists" || o.Value == t.Value)
		})
}

// admits reports whether a new pod would start on the node.
func (p *Placement) admits(n *node) bool {
	for name, wanted := range p.NodeSelector {
		if value, ok := n.Metadata.Labels[name]; !ok || value != wanted {
			return false
		}
	}
	if required := p.Affinity.NodeAffinity.Required; required != nil &&
		!slices.ContainsFunc(required.NodeSelectorTerms, func(t term) bool { return t.matches(n) }) {
		return false
	}
	return !slices.ContainsFunc(n.Spec.Taints, func(t taint) bool { return !p.tolerates(t) })
}

func (p *Placement) equal(other *Placement) bool {
	ours, _ := json.Marshal(p)
	theirs, _ := json.Marshal(other)
	return bytes.Equal(ours, theirs)
}
