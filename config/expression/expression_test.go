package expression

import (
	"strings"
	"testing"
)

func TestCompile(t *testing.T) {
	tests := []struct {
		text  string
		least Least
		wrong string
	}{
		{"response.code >= 400", Least{Status: 400}, ""},
		{"response.code > 499", Least{Status: 500}, ""},
		{"400 <= response.code", Least{Status: 400}, ""},
		{"response.code == 503", Least{Status: 503}, ""},
		{`request.duration > duration("1.5s")`, Least{Milliseconds: 1500}, ""},
		{`response.code >= 500 || request.duration > duration("1s")`, Least{500, 1000}, ""},
		{`(response.code >= 500 || request.duration > duration("1s")) && request.method == "GET"`, Least{500, 1000}, ""},
		{`request.method == "GET" && response.code >= 400`, Least{Status: 400}, ""},
		{"response.code >= 400 || response.code == 0", Least{}, ""},
		{"response.code >= 400 || request.path == '/'", Least{}, ""},
		{"!(response.code >= 400)", Least{}, ""},
		{"response.code < 400", Least{}, ""},
		{"connection.mtls && request.url_path.contains('v1beta3')", Least{}, ""},
		{`!has(request.useragent) || !(request.useragent.startsWith("Amazon-Route53-Health-Check-Service"))`, Least{}, ""},
		{"request.path.matches('^/a+$')", Least{}, ""},

		{"", Least{}, "0 bytes"},
		{"response.code >=", Least{}, "line 1"},
		{"response.code", Least{}, "returns int"},
		{"response.cod == 1", Least{}, "undefined field 'cod'"},
		{"request.headers['a'] == 'b'", Least{}, "undefined field 'headers'"},
		{"response.code == '200'", Least{}, "no matching overload"},
		{"password == ''", Least{}, "undeclared reference to 'password'"},
		{"[1, 2].all(x, x > 0)", Least{}, "undeclared reference"},
		{strings.Repeat("(request.path + request.path + request.path + request.path).matches('(a|b)*c') && ", 40) + "true", Least{}, "too expensive"},
		{strings.Repeat("!", MaxText), Least{}, "line 1"},
	}
	for _, test := range tests {
		got, err := Compile(test.text)
		if test.wrong == "" && (err != nil || len(got.Program) == 0 || got.Least != test.least) {
			t.Errorf("%.80s: %+v, %v; want %+v", test.text, got.Least, err, test.least)
		}
		if test.wrong != "" && (err == nil || !strings.Contains(err.Error(), test.wrong)) {
			t.Errorf("%.80s: %v, want %q", test.text, err, test.wrong)
		}
	}
}
