package resttest

import (
	"reflect"
	"strings"
)

// JSONFieldNames returns the JSON names of the fields of a struct type, including embedded ones.
func JSONFieldNames(t reflect.Type) (names []string) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			names = append(names, JSONFieldNames(f.Type)...)
		case name != "-":
			names = append(names, name)
		}
	}
	return names
}
