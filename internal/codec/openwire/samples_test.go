package openwire

import (
	"reflect"
	"strings"
)

// The samples are filled with values derived from their field names. testdata/record/Vectors.java
// builds the same samples from ActiveMQ's classes.

// rounds is the number of ways to fill a structure: with small, large and very large numbers, and
// with zero values.
const rounds = 4

// javaNames maps Go field names to ActiveMQ's property names where they differ.
var javaNames = map[string]string{
	"Destination.Name":                 "physicalname",
	"JournalTopicAck.SubscriptionName": "subscritionname",
	"JournalTransaction.Kind":          "type",
	"Message.FirstForConsumer":         "jmsxgroupfirstforconsumer",
	"Message.JMSType":                  "type",
	"Message.Properties":               "marshalledproperties",
	"Message.ReceivedByDFBridge":       "recievedbydfbridge",
	"PartialCommand.Part":              "data",
	"TransactionInfo.Step":             "type",
	"WireFormatInfo.Properties":        "marshalledproperties",
}

func sample(t Type, round int) Data {
	d := kinds[t].empty()
	fill(reflect.ValueOf(d).Elem(), round, 0)
	if t == TypeBlobMessage && round == 3 {
		d.(*Message).MimeType = "application/octet-stream" // ActiveMQ never writes null here
	}
	return d
}

func fill(v reflect.Value, round, depth int) {
	m, ok := v.Addr().Interface().(*Message)
	blob := ok && m.Kind == TypeBlobMessage
	for i := range v.NumField() {
		f, field := v.Field(i), v.Type().Field(i)
		owner := v.Type().Name()
		switch name := owner + "." + field.Name; {
		case field.Anonymous:
			fill(f, round, depth)
		case name == "Message.Kind", name == "Message.Blank", name == "Message.Excess", name == "ConsumerInfo.BlankSubscription", name == "Destination.Kind", name == "PartialCommand.Last":
		case !blob && (name == "Message.RemoteBlobURL" || name == "Message.MimeType" || name == "Message.DeletedByBroker"):
		case name == "XATransactionID.GlobalTransactionID", name == "XATransactionID.BranchQualifier":
			if round != 3 {
				f.SetString(strings.ToLower(field.Name))
			}
		default:
			java := javaNames[name]
			if java == "" {
				java = strings.ToLower(field.Name)
			}
			fillField(f, java, round, depth+1)
			if name == "Message.Priority" {
				f.SetUint(min(f.Uint(), 9)) // as ActiveMQ does
			}
		}
	}
}

func javaHash(s string) int32 {
	h := int32(0)
	for _, c := range []byte(s) {
		h = h*31 + int32(c)
	}
	return h
}

func fillField(f reflect.Value, name string, round, depth int) {
	h := javaHash(name)
	number := []int64{int64(h & 0xffff), int64(uint32(h)), int64(h) * int64(h) * int64(h|1), 0}[round]
	switch f.Kind() {
	case reflect.Bool:
		f.SetBool(h>>(3+5*round)&1 != 0 && round != 3)
		return
	case reflect.Uint8:
		f.SetUint(uint64(number & 0x7f))
		return
	case reflect.Int8:
		f.SetInt(number & 0x7f)
		return
	case reflect.Int32:
		f.SetInt(int64(int32(number)))
		return
	case reflect.Int64:
		f.SetInt(number)
		return
	}
	if round == 3 {
		return
	}
	switch f.Kind() {
	case reflect.String:
		if round == 1 {
			name += "\x00é€𝄞"
		}
		f.SetString(name)
	case reflect.Slice:
		if f.Type() == reflect.TypeFor[[]byte]() {
			f.SetBytes([]byte(name))
		} else if depth == 1 {
			f.Set(reflect.MakeSlice(f.Type(), 2, 2))
			fillObject(f.Index(0), "element", round, depth)
		}
	default:
		fillObject(f, name, round, depth)
	}
}

// fillObject sets a field that holds a structure.
func fillObject(f reflect.Value, name string, round, depth int) {
	var t Type
	switch f.Type() {
	case reflect.TypeFor[*Throwable]():
		f.Set(reflect.ValueOf(exception(name)))
		return
	case reflect.TypeFor[*Destination]():
		t = TypeQueue + Type(round)
	case reflect.TypeFor[*Message]():
		t = TypeTextMessage
	case reflect.TypeFor[TransactionID]():
		if t = TypeLocalTransactionID; round == 0 {
			t = TypeXATransactionID
		}
	case reflect.TypeFor[Data]():
		switch name {
		case "objectid":
			t = TypeConsumerID
		case "additionalpredicate":
			t = TypeNetworkBridgeFilter
		case "element":
			t = TypeXATransactionID
		default:
			t = TypeDestinationInfo
		}
	case reflect.TypeFor[ConnectionID]():
		fill(f, round, depth)
		return
	default:
		t = reflect.New(f.Type().Elem()).Interface().(Data).Type()
	}
	d := reflect.ValueOf(kinds[t].empty())
	fill(d.Elem(), round, depth)
	f.Set(d)
}

func exception(name string) *Throwable {
	return &Throwable{Class: "java.lang.IllegalStateException", Message: name,
		Stack: []Call{{"org.example.Main", "run", "Main.java", 7}, {"org.example.Main", "call", "", -2}},
		Cause: &Throwable{Class: "java.io.IOException"}}
}
