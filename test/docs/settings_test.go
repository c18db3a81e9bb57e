package docs

import (
	"bytes"
	"fmt"
	"strings"

	"isthmus.dev/isthmus/mesh/settings"
)

const settingsIntro = `
## Isthmus settings

These are annotations unless noted. Separate the items of a list by commas.
On [MeshSettings](meshsettings.md), you can set the field instead.

An unknown or misplaced key gets the warning [ISM0132](findings.md#ism0132), with a suggestion.
If it has our prefix and resembles a setting that restricts access, the edit is rejected with [ISM0136](findings.md#ism0136).
An object that is already stored with such a key only gets a warning.
On Kubernetes, the validation webhook does not see Services, Namespaces or pods.
There, ` + "`isthmus analyze`" + ` reports the keys of Services and Namespaces, and the injector those of the pods that it injects.

| Key | On | Type | Default | Effect |
|---|---|---|---|---|
`

// writeSettings renders the keys in the table of settings.
func writeSettings(page *bytes.Buffer) {
	types := map[settings.Type]string{settings.Text: "string", settings.Bool: "boolean", settings.Int: "integer", settings.List: "list"}
	internal := "\n### Keys that Isthmus writes\n\nDo not change these.\n\n| Key | On | Purpose |\n|---|---|---|\n"
	page.WriteString(settingsIntro)
	for _, s := range settings.All() {
		on, effect := strings.Join(s.On, ", "), s.Description()
		if s.LabelOn != nil {
			on = strings.Join(s.LabelOn, ", ") + " (label)"
		}
		if s.Field != "" {
			on += " (field `" + s.Field + "`)"
		}
		if s.Restricts {
			effect += " **Restricts access.**"
		}
		if s.Internal {
			internal += fmt.Sprintf("| `%s` | %s | %s |\n", s.Key, on, effect)
		} else if s.Key != "" {
			fmt.Fprintf(page, "| `%s` | %s | %s | %s | %s |\n", s.Key, on, types[s.Type], s.Default, effect)
		}
	}
	page.WriteString(internal)
}
