package config

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
)

// envoyReader decodes the Envoy messages in an EnvoyFilter. An Any can be of a type that this program does not know, so each is
// set aside, and decoded only by [envoyReader.unpack].
type envoyReader struct {
	*maker
	packed []*yaml.Node
}

// decodeEnvoy reads a node into a message, and reports whether it is one.
func (r *envoyReader) decodeEnvoy(n *yaml.Node, into proto.Message, at step) bool {
	if n == nil || n.Kind != yaml.MappingNode {
		r.invalid(at, "expected a mapping with the fields of %s", proto.MessageName(into).Name())
		return false
	}
	value, err := toJSON(r.setAside(secondsFor(protoSchema{message: into.ProtoReflect().Descriptor()}, n), true))
	var raw []byte
	if err == nil {
		raw, err = json.Marshal(value)
	}
	if err == nil {
		err = protojson.Unmarshal(raw, into)
	}
	if err != nil {
		_, cause, positioned := strings.Cut(strings.ReplaceAll(err.Error(), "\u00a0", " "), "): ") // the position is in raw
		if !positioned {
			cause = err.Error()
		}
		r.invalid(at, "not a valid %s: %s", proto.MessageName(into).Name(), cause)("correct it, following Envoy's API reference")
	}
	return err == nil
}

// setAside copies a node, with each Any below it replaced by one that holds its index in r.packed.
func (r *envoyReader) setAside(n *yaml.Node, top bool) *yaml.Node {
	scalar := func(tag, value string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: tag, Value: value} }
	out := *n
	if out.Content = nil; !top && child(n, "@type") != nil {
		r.packed = append(r.packed, n)
		out.Content = []*yaml.Node{
			scalar("!!str", "@type"), scalar("!!str", typeURL(&wrapperspb.UInt32Value{})),
			scalar("!!str", "value"), scalar("!!int", strconv.Itoa(len(r.packed)-1)),
		}
		return &out
	}
	for i := 0; i < len(n.Content); i++ {
		if n.Kind == yaml.MappingNode && i%2 == 0 && n.Content[i].Value == "@type" {
			i++
			continue
		}
		out.Content = append(out.Content, r.setAside(n.Content[i], false))
	}
	return &out
}

func typeURL(m proto.Message) string { return "type.googleapis.com/" + string(proto.MessageName(m)) }

// unpack returns the name of the type in an Any that decodeEnvoy has set aside, with its fields and their path. It looks
// through a TypedStruct. The name is empty for a nil Any.
func (r *envoyReader) unpack(a *anypb.Any, at step) (name string, fields *yaml.Node, path step) {
	index := &wrapperspb.UInt32Value{}
	if a.UnmarshalTo(index) != nil {
		return "", nil, at
	}
	fields = r.packed[index.Value]
	url := text(fields, "@type")
	if strings.HasSuffix(url, ".TypedStruct") {
		inner := childOf(fields, "typeUrl")
		if fields, at = child(fields, "value"), at.at("value"); fields == nil {
			fields = &yaml.Node{Kind: yaml.MappingNode}
		}
		if url = ""; inner != nil {
			url = inner.Value
		}
	}
	return url[strings.LastIndexByte(url, '/')+1:], fields, at
}

// unpackAs decodes an Any as the candidate whose type it names. It returns nil, with a finding, if there is none.
func (r *envoyReader) unpackAs(a *anypb.Any, at step, candidates ...proto.Message) (proto.Message, step) {
	name, fields, path := r.unpack(a, at)
	i := slices.IndexFunc(candidates, func(m proto.Message) bool { return string(proto.MessageName(m)) == name })
	if i < 0 {
		r.outsideSubset(at, "the type %.200q", name)
		return nil, at
	}
	if !r.decodeEnvoy(fields, candidates[i], path) {
		return nil, at
	}
	return candidates[i], path
}

// outsideSubset rejects a part of a patch, and names the nearest supported feature.
func (r *envoyReader) outsideSubset(at step, format string, args ...any) {
	patch, _ := r.locate(at[:min(len(at), len(step{"spec", "configPatches", 0}))])
	r.unsupported(at, format+" is not in the supported subset of EnvoyFilter", args...)("%s", patchAlternative(patch))
}

// eachField calls visit for each field of a message that is set, in the order of their numbers. name is its path without indexes.
// If visit returns true, the fields of the messages in that field follow.
func eachField(m protoreflect.Message, at step, prefix string, visit func(f protoreflect.FieldDescriptor, at step, name string) bool,
	each func(m proto.Message, at step)) {
	each(m.Interface(), at)
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		here, name := at.at(string(f.Name())), prefix+string(f.Name())
		if !m.Has(f) || !visit(f, here, name) {
			continue
		}
		below := func(v protoreflect.Value, at step) { eachField(v.Message(), at, name+".", visit, each) }
		switch value := m.Get(f); {
		case f.IsMap() && f.MapValue().Message() != nil:
			var keys []protoreflect.MapKey
			value.Map().Range(func(key protoreflect.MapKey, _ protoreflect.Value) bool {
				keys = append(keys, key)
				return true
			})
			slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return strings.Compare(a.String(), b.String()) })
			for _, key := range keys {
				below(value.Map().Get(key), here.at(key.String()))
			}
		case f.IsMap() || f.Message() == nil:
		case f.IsList():
			for k := range value.List().Len() {
				below(value.List().Get(k), here.at(k))
			}
		default:
			below(value, here)
		}
	}
}

// only rejects the fields of a message that are neither listed nor below a listed one. It returns the listed ones that are set.
func (r *envoyReader) only(m proto.Message, at step, listed ...string) (set []string) {
	eachField(m.ProtoReflect(), at, "", func(f protoreflect.FieldDescriptor, at step, name string) bool {
		switch {
		case slices.Contains(listed, name):
			set = append(set, name)
		case slices.ContainsFunc(listed, func(l string) bool { return strings.HasPrefix(l, name+".") }):
			return true
		default:
			r.outsideSubset(at, "the field %s", f.Name())
		}
		return false
	}, func(proto.Message, step) {})
	return set
}

// validate applies the constraints that Envoy's API declares.
func (r *envoyReader) validate(m proto.Message, at step) {
	if v, ok := m.(interface{ Validate() error }); ok && !r.bad {
		if err := v.Validate(); err != nil {
			r.invalid(at, "Envoy would reject it: %.400v", err)("correct it, following Envoy's API reference")
		}
	}
}

func encodedMessage(m proto.Message) envoyfilter.Message {
	return envoyfilter.Message{TypeURL: typeURL(m), Value: rule.Encode(m)}
}

// part encodes a message. Unlike [rule.Encode], it never returns nil.
func part(m proto.Message) []byte { return append([]byte{}, rule.Encode(m)...) }
