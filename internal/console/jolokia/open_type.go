package jolokia

// This file declares JMX open types in Jolokia's encoding. Jolokia's JMX connector needs them to
// build CompositeData and TabularData from JSON.

// openType returns a javax.management.openmbean type.
func openType(kind, class string, more ...field) object {
	return append(object{{"kind", kind}, {"class", class}, {"type", class}, {"desc", kind}}, more...)
}

func listType(of any) object {
	return openType("array", "[Ljava.lang.Object;", field{"primitive", false}, field{"dimension", 1}, field{"elemType", of})
}

func compositeType(items object) object {
	return openType("composite", kindRow, field{"items", items})
}

func tableType(row object, index ...string) object {
	return openType("tabular", kindTable, field{"index", index}, field{"rowType", row})
}

// The Java classes of the items of a composite type.
const (
	boxedLong = "java.lang.Long"
	boxedInt  = "java.lang.Integer"
	boxedBool = "java.lang.Boolean"
)

// usageType has the name of its Java class, because MemoryUsage.from compares the name.
var usageType = object{{"kind", "composite"}, {"class", kindRow}, {"type", "java.lang.management.MemoryUsage"}, {"desc", "java.lang.management.MemoryUsage"},
	{"items", object{{"init", boxedLong}, {"used", boxedLong}, {"committed", boxedLong}, {"max", boxedLong}}}}

var (
	messageTable = tableType(rowType, "JMSMessageID")
	jobTable     = tableType(compositeType(object{{"jobId", kindText}, {"cronEntry", kindText}, {"start", kindText}, {"delay", boxedLong},
		{"next", kindText}, {"period", boxedLong}, {"repeat", boxedInt}, {"destinationName", kindText}}), "jobId")
)

// openTypes holds the types of the attributes and operations that return CompositeData or
// TabularData, by their names.
var openTypes = map[string]object{
	"HeapMemoryUsage": usageType, "NonHeapMemoryUsage": usageType, "Usage": usageType, "PeakUsage": usageType, "CollectionUsage": usageType,

	"browse": listType(rowType), "browseQueue": listType(rowType), "getMessage": rowType, "browseAsTable": messageTable,
	"AllJobs": jobTable, "NextScheduleJobs": jobTable, "getAllJobs": jobTable,

	"Slaves": listType(compositeType(object{{"nodeId", kindText}, {"remoteAddress", kindText}, {"attached", boxedBool}, {"position", boxedLong}})),
	"health": tableType(compositeType(object{{"healthId", kindText}, {"level", kindText}, {"message", kindText}, {"resource", kindText}}),
		"healthId", "level", "message", "resource"),
}

// withOpenType adds the open type of an attribute or operation, if it has one, to its description.
func withOpenType(description object, key, feature string) object {
	if t, exists := openTypes[feature]; exists {
		return append(description, field{key, t})
	}
	return description
}
