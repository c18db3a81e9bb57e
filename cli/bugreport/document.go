package bugreport

import (
	"encoding/json"
	"regexp"
	"strings"
)

var (
	// userData matches the fields, in Kubernetes', Istio's and Envoy's APIs, below which any string may be a secret.
	userData = regexp.MustCompile(`header|queryparam|^(env|proxymetadata|environmentvariables|initialmetadata|(string|binary)?data|body|` +
		`descriptors|descriptorvalue|customtags|literal|contextextensions)$`)
	// secretField matches the fields whose own string value is, or may contain, a secret.
	secretField = regexp.MustCompile(`(token|secret|password|passphrase|credential|privatekey|apikey|accesskey|headervalue|descriptorvalue|` +
		`signercommand|^pin|^jwks|^body|^inline(string|bytes|code))$`)
	secretObject = regexp.MustCompile(`(?i)(token|ca|pull)-?secret$`)
	// publicAnnotation matches the annotations that configure the mesh or a load balancer.
	publicAnnotation = regexp.MustCompile(`^([a-z.-]+\.)?(isthmus\.dev|istio\.io|prometheus\.io|kubernetes\.io|helm\.sh)/`)

	withoutSeparators = strings.NewReplacer("_", "", "-", "")
)

// namesSecretObject reports whether a field or a flag holds the name of a Kubernetes Secret, which is not secret.
func namesSecretObject(field string) bool { return secretObject.MatchString(field) }

// Document removes user data from decoded JSON in place, remembers the secrets in it, and returns the result.
// Call it for all documents before [Redactor.Strings] and [Redactor.Text].
func (r *Redactor) Document(value any) any {
	switch v := value.(type) {
	case []any:
		for i := range v {
			v[i] = r.Document(v[i])
		}
	case map[string]any:
		delete(v, "managedFields")
		key, _ := v["key"].(string)
		if strings.Contains(key, "headers[") { // a condition of an AuthorizationPolicy
			return r.hide(v, "", true)
		}
		for field, child := range v {
			v[field] = r.field(field, child)
		}
	}
	return value
}

func (r *Redactor) field(field string, value any) any {
	name := withoutSeparators.Replace(strings.ToLower(field))
	switch v := value.(type) {
	case string:
		if v != "" && secretField.MatchString(name) && !namesSecretObject(name) {
			r.Variable(field, v)
			return redactedMark
		}
		return v
	case map[string]any:
		if strings.HasSuffix(name, "annotations") {
			return r.annotations(v)
		}
	case []any:
		if name == "args" || name == "command" {
			return r.arguments(v)
		}
	}
	if userData.MatchString(name) {
		return r.hide(value, "", name == "header")
	}
	return r.Document(value)
}

// hide replaces the strings in a value, except the names of headers and variables. name is the nearest of those names.
// entry says that the value may be a pair of a name and a value, as opposed to a map from names to values.
func (r *Redactor) hide(value any, name string, entry bool) any {
	switch v := value.(type) {
	case string:
		if v == "" || name == ":authority" || name == ":method" {
			return v
		}
		r.Variable(name, v)
		return redactedMark
	case []any:
		for i := range v {
			v[i] = r.hide(v[i], name, true)
		}
	case map[string]any:
		named := false
		for _, field := range []string{"name", "key"} {
			if own, ok := v[field].(string); ok && entry {
				name, named = own, true
			}
		}
		for field, child := range v {
			_, isText := child.(string)
			switch {
			case named && isText && (field == "name" || field == "key" || field == "type" || field == "append_action"):
			case field == "@type", !isText && (field == "valueFrom" || field == "remove"):
			case secretName.MatchString(field):
				v[field] = r.hide(child, field, false)
			default:
				v[field] = r.hide(child, name, field == "header")
			}
		}
	}
	return value
}

// annotations keeps only simple values of known annotations. Others, such as last-applied-configuration, can hold whole objects.
func (r *Redactor) annotations(all map[string]any) any {
	for name, value := range all {
		text, _ := value.(string)
		isSecret, isDocument := secretName.MatchString(name), strings.ContainsAny(text, "{\n") || strings.Contains(text, ": ")
		if isSecret {
			r.remember(text)
		}
		if isSecret || isDocument || !publicAnnotation.MatchString(name) {
			all[name] = redactedMark
		}
	}
	return all
}

// arguments redacts a container's arguments. A flag's value may be the next argument, or JSON.
func (r *Redactor) arguments(args []any) any {
	previous := ""
	for i, arg := range args {
		text, ok := arg.(string)
		if !ok {
			args[i] = r.Document(arg)
			continue
		}
		flag, value, assigned := strings.Cut(text, "=")
		var document map[string]any
		switch {
		case takesSecret(previous) && !strings.HasPrefix(text, "--"):
			args[i] = r.flagValue(previous, text)
		case assigned && takesSecret(flag):
			args[i] = flag + "=" + r.flagValue(flag, value)
		case json.Unmarshal([]byte(value), &document) == nil:
			encoded, _ := json.Marshal(r.Document(document)) // it was decoded from JSON
			args[i] = flag + "=" + string(encoded)
		default:
			args[i] = r.Options(text)
		}
		previous = text
	}
	return args
}

func takesSecret(flag string) bool {
	return strings.HasPrefix(flag, "--") && !strings.Contains(flag, "=") && assignment.MatchString(flag+" value")
}

func (r *Redactor) flagValue(flag, value string) string {
	if !namesSecretObject(flag) {
		r.remember(value)
	}
	return redactedMark
}

// Strings applies [Redactor.Text] to all strings and keys of decoded JSON, and returns the result.
func (r *Redactor) Strings(value any) any {
	done := map[string]string{} // Envoy's configuration repeats most strings
	text := func(s string) string {
		if _, ok := done[s]; !ok {
			done[s] = r.Text(s)
		}
		return done[s]
	}
	var walk func(any) any
	walk = func(value any) any {
		switch v := value.(type) {
		case string:
			return text(v)
		case []any:
			for i := range v {
				v[i] = walk(v[i])
			}
		case map[string]any:
			out := make(map[string]any, len(v))
			for key, child := range v {
				out[text(key)] = walk(child)
			}
			return out
		}
		return value
	}
	return walk(value)
}
