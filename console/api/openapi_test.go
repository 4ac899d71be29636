package api

import "testing"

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
