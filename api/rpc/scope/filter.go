package scope

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// rule says what a restricted viewer sees of one type of message. Numbers, booleans and nested messages need no mention;
// nested messages have their own rules. Text fields that the rule does not name are cleared.
type rule struct {
	// plain names the text fields that pass unchanged, separated by spaces.
	plain string
	// prose names the fields of free text, which pass through [Scope.Redact].
	prose string
	// keep reports whether the viewer may see the message, and may mask parts of it. Nil keeps every message.
	keep func(view, proto.Message) bool
}

// view is the context in which a response is filtered.
type view struct {
	Scope
	request proto.Message
}

// when adapts a function on one message type to [rule.keep].
func when[M proto.Message](keep func(view, M) bool) func(view, proto.Message) bool {
	return func(v view, m proto.Message) bool { return keep(v, m.(M)) }
}

// filter removes from a message what the viewer may not see. It returns false if that is the whole message.
func (v view) filter(m protoreflect.Message) bool {
	r, known := rules[m.Descriptor().FullName()]
	if !known && hasText(m.Descriptor()) || r.keep != nil && !r.keep(v, m.Interface()) {
		return false
	}
	m.SetUnknown(nil)
	m.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch {
		case field.Message() != nil && field.IsList():
			v.filterList(value.List())
		case field.Message() != nil && !field.IsMap():
			if !v.filter(value.Message()) {
				m.Clear(field)
			}
		case !isText(field) || names(r.plain, field):
		case !names(r.prose, field):
			m.Clear(field)
		case field.IsList():
			for i, list := 0, value.List(); i < list.Len(); i++ {
				list.Set(i, protoreflect.ValueOfString(v.Redact(list.Get(i).String())))
			}
		case field.Kind() == protoreflect.BytesKind:
			m.Set(field, protoreflect.ValueOfBytes([]byte(v.Redact(string(value.Bytes())))))
		default:
			m.Set(field, protoreflect.ValueOfString(v.Redact(value.String())))
		}
		return true
	})
	return true
}

func (v view) filterList(list protoreflect.List) {
	kept := 0
	for i := range list.Len() {
		if item := list.Get(i); v.filter(item.Message()) {
			list.Set(kept, item)
			kept++
		}
	}
	list.Truncate(kept)
}

func names(list string, field protoreflect.FieldDescriptor) bool {
	for name := range strings.FieldsSeq(list) {
		if name == string(field.Name()) {
			return true
		}
	}
	return false
}

func isText(field protoreflect.FieldDescriptor) bool {
	return field.IsMap() || slices.Contains([]protoreflect.Kind{protoreflect.StringKind, protoreflect.BytesKind}, field.Kind())
}

// hasText reports whether a message has text fields of its own. One that has none, such as a list or counts, needs no rule.
func hasText(m protoreflect.MessageDescriptor) bool {
	for i := range m.Fields().Len() {
		if isText(m.Fields().Get(i)) {
			return true
		}
	}
	return false
}
