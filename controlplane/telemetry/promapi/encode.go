package promapi

import (
	"bufio"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// object is a JSON object, as names and values in turn.
type object []any

// queryResult is the data of a response to a query.
type queryResult struct {
	Type   parser.ValueType `json:"resultType"`
	Result parser.Value     `json:"result"`
}

// encode writes JSON one series at a time, because the whole text is several times as large as a query's result.
func encode(w *bufio.Writer, value any) (err error) {
	switch v := value.(type) {
	case promql.Vector:
		return encodeAll(w, v, "[,,]")
	case promql.Matrix:
		return encodeAll(w, v, "[,,]")
	case []labels.Labels:
		return encodeAll(w, v, "[,,]")
	case queryResult:
		var fields object
		for field, value := range reflect.ValueOf(v).Fields() {
			fields = append(fields, field.Tag.Get("json"), value.Interface())
		}
		return encode(w, fields)
	case object:
		return encodeAll(w, v, "{:,}")
	}
	text, err := json.Marshal(value)
	if err == nil {
		_, err = w.Write(text)
	}
	return err
}

// encodeAll writes items with punctuation: an opening bracket, two separators that alternate, and a closing bracket.
func encodeAll[T any](w *bufio.Writer, items []T, punctuation string) error {
	fmt.Fprint(w, punctuation[:1])
	for i, item := range items {
		if i > 0 {
			fmt.Fprintf(w, "%c", punctuation[2-i%2])
		}
		if err := encode(w, item); err != nil {
			return err
		}
	}
	return w.WriteByte(punctuation[3])
}
