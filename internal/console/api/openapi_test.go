package api

import (
	"cmp"
	"reflect"
	"testing"
	"time"
)

// schemaFields returns the properties of each schema in the OpenAPI document, by schema name.
func schemaFields() map[string]dict {
	all := map[string]dict{}
	for name, schema := range document().(dict)["components"].(dict)["schemas"].(dict) {
		all[name] = schema.(dict)["properties"].(dict)
	}
	return all
}

func TestSiteTypesHaveSeparateSchemas(t *testing.T) {
	if all := schemaFields(); all["Site"]["behind"] == nil || all["SiteRelation"]["follows"] == nil {
		t.Errorf("Site has the fields %v, and SiteRelation has %v", all["Site"], all["SiteRelation"])
	}
}

// Two types with the same name would share one schema.
func TestSchemaNamesAreUnique(t *testing.T) {
	seen := map[string]reflect.Type{}
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		switch typ.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			visit(typ.Elem())
		case reflect.Struct:
			if typ == reflect.TypeFor[time.Time]() { // a string without a schema
				return
			}
			name := cmp.Or(schemaNames[typ], typ.Name())
			if other := seen[name]; other != nil {
				if other != typ {
					t.Errorf("%v and %v have the same name: add one of them to schemaNames", other, typ)
				}
				return
			}
			seen[name] = typ
			for _, f := range reflect.VisibleFields(typ) {
				if tag := f.Tag.Get("json"); tag != "" && tag != "-" {
					visit(f.Type)
				}
			}
		}
	}
	for _, r := range routes {
		for _, body := range []any{r.in, r.out} {
			if body != nil {
				visit(reflect.TypeOf(body))
			}
		}
	}
}
