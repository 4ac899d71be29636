package config

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/sslcontext"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// This file lists the settings of a Config for Diff and Fingerprints. It reads the fields by
// reflection, so a new field is compared without a change here. A field needs a restart unless
// Config.groups puts it into a group that a reload applies.

// The parts of a configuration that should be the same on all nodes. Nodes exchange these names.
const (
	partPolicies     = "destination policies"
	partVirtual      = "virtual destinations"
	partDestinations = "startup destinations"
	partNetworks     = "network connectors"
	partConnectors   = "transport connectors"
	partMessaging    = "messaging settings"
	partLimits       = "limits"
)

var sharedParts = []string{partPolicies, partVirtual, partDestinations, partNetworks, partConnectors, partMessaging, partLimits}

// A value is the text of one setting.
type value struct {
	text   string
	secret bool
}

func (v value) masked() string {
	if v.text == "" {
		return ""
	}
	return hidden
}

// A valueMap holds settings by name.
type valueMap map[string]value

// A settingGroup holds the settings of one repeatable element, or related settings that exist once.
type settingGroup struct {
	element  string // empty for settings that exist once
	part     string // one of sharedParts; empty for the settings of one node
	effect   Effect
	values   valueMap // only the settings that differ from defaults
	defaults valueMap
}

func (g *settingGroup) get(name string) value {
	if v, ok := g.values[name]; ok {
		return v
	}
	return g.defaults[name]
}

func (g *settingGroup) effectOf(name string) Effect {
	if e, ok := policyEffects[name]; ok && g.part == partPolicies {
		return e
	}
	return g.effect
}

// settingGroups holds groups by a key that also orders them.
type settingGroups map[string]settingGroup

// set adds a group, and replaces an earlier one for the same element.
func (all settingGroups) set(part, element string, effect Effect, v, defaults valueMap) {
	for name, one := range v {
		if one.text == defaults[name].text {
			delete(v, name)
		}
	}
	all[groupKey(part, element, effect)] = settingGroup{element, part, effect, v, defaults}
}

// add adds a group for an element that takes effect beside earlier elements of the same name.
func (all settingGroups) add(part, element string, effect Effect, v, defaults valueMap) {
	name := element
	for n := 2; all[groupKey(part, name, effect)].effect != ""; n++ {
		name = element + " #" + strconv.Itoa(n)
	}
	all.set(part, name, effect, v, defaults)
}

func groupKey(part, element string, effect Effect) string {
	return string(effect) + "\x00" + part + "\x00" + element
}

// groups returns all settings of c.
func (c *Config) groups() settingGroups {
	all := settingGroups{}
	all.addPolicies(&c.Messaging.Policies)
	all.addRedeliveries(&c.Messaging.Policies)
	all.addVirtual(&c.Messaging.Virtual)
	for _, d := range c.Messaging.Destinations {
		all.set(partDestinations, fmt.Sprintf("%s physicalName=%q", d.Kind, d.Name), Immediately, nil, nil)
	}
	network := Network{MessageTTL: unsetTTL, ConsumerTTL: unsetTTL}
	setDefaults(&target{network: &network}, "network.")
	network.applyDefaults()
	for _, n := range c.Networks {
		all.add(partNetworks, fmt.Sprintf("networkConnector name=%q", n.Name), Immediately, valuesOf(n, "Name"), valuesOf(network))
	}
	for _, t := range c.Transports {
		all.add(partConnectors, fmt.Sprintf("transportConnector name=%q", t.Name), Restart, valuesOf(t, "Name", "URI"), valuesOf(newConnector("", ""), "Name", "URI"))
	}
	all.addSingle(c)
	return all
}

// addSingle adds the settings that exist once.
func (all settingGroups) addSingle(c *Config) {
	type class struct {
		part   string
		effect Effect
	}
	classOf := func(name string) class {
		switch {
		case name == "log.level" || name == "broker.checkPeriod":
			return class{"", Immediately}
		case strings.HasPrefix(name, "messaging.useVirtualDestSubs"):
			return class{partVirtual, Immediately}
		case strings.HasPrefix(name, "messaging.drop") || name == "messaging.sendToDlqIfMaxRetriesExceeded" || name == "messaging.fallbackToDeadLetter":
			return class{partPolicies, Immediately}
		case strings.HasPrefix(name, "messaging."):
			return class{partMessaging, Restart}
		case strings.HasSuffix(name, "PerSecondPerUser"):
			return class{partLimits, Immediately}
		case strings.HasPrefix(name, "usage."):
			return class{partLimits, Restart}
		}
		return class{"", Restart}
	}
	classes := map[class]valueMap{}
	for name, v := range c.singleValues() {
		k := classOf(name)
		if classes[k] == nil {
			classes[k] = valueMap{}
		}
		classes[k][name] = v
	}
	defaults := newLoader(Sources{}).target.cfg.singleValues()
	for k, v := range classes {
		all.set(k.part, "", k.effect, v, defaults)
	}
}

func (c *Config) singleValues() valueMap {
	v := valuesOf(*c, "File", "AccessFiles", "AccessMissing", "Transports", "Networks", "Console.Policy", "Rates",
		"Messaging.Policies.Entries", "Messaging.Policies.Default", "Messaging.Policies.Redelivery", "Messaging.Policies.DefaultRedelivery",
		"Messaging.Policies.DropExceeded", "Messaging.Policies.DropUnmatched", "Messaging.Destinations",
		"Messaging.Virtual.Topics", "Messaging.Virtual.Composites", "Messaging.Virtual.Mirror", "Messaging.Virtual.EarlierMirrors")
	v["messaging.sendToDlqIfMaxRetriesExceeded"] = value{text: strconv.FormatBool(c.Messaging.Policies.DropExceeded == "")}
	v["messaging.fallbackToDeadLetter"] = value{text: strconv.FormatBool(c.Messaging.Policies.DropUnmatched == "")}
	v["usage.maxMessagesPerSecondPerUser"] = value{text: c.Rates.Messages.String()}
	v["usage.maxBytesPerSecondPerUser"] = value{text: c.Rates.Bytes.String()}
	w := &c.Report().written
	restrictions := *cmp.Or(c.Console.Policy, new(webaccess.Policy))
	if c.Access != nil || c.Console.Users != nil {
		restrictions.Jolokia = nil // it is reloaded with the users
	}
	v["console.restrictions"] = value{text: format(reflect.ValueOf(&restrictions)).text + strings.Join(w.addresses, " "), secret: true} // response headers may hold secrets

	// Values that follow from the machine may change while the node runs, for example with the size of the disk.
	for name, percent := range map[string]int{"usage.memory": w.percents.memory, "usage.store": w.percents.store, "usage.temp": w.percents.temp} {
		if percent > 0 {
			v[name] = value{text: strconv.Itoa(percent) + "%"}
		}
	}
	for _, name := range []string{"broker.memory", "store.hostname", "store.logLimit", "store.segmentSize", "store.generationSize"} {
		if c.Report().From(name) == "" {
			v[name] = value{}
		}
	}
	v["-Xmx"] = value{text: strconv.FormatInt(w.heap, 10)}
	return v
}

func entryName(element string, kind Kind, pattern string) string {
	if kind == "" {
		return "default " + element
	}
	return fmt.Sprintf("%s %s=%q", element, kind, pattern)
}

func (all settingGroups) addPolicies(set *policy.Set) {
	entries := set.Entries
	if set.Default != nil {
		entries = append(slices.Clip(entries), *set.Default)
	}
	plain := entryDefaults()
	withInterceptor := func(v valueMap, h policy.Interceptor) valueMap {
		v["forceDeliveryMode"], v["forceExpiration"] = format(reflect.ValueOf(h.ForcePersistent)), format(reflect.ValueOf(h.Stamps))
		return v
	}
	defaults := withInterceptor(valuesOf(plain), policy.Interceptor{})
	var order entryOrder
	for _, e := range entries {
		order.add(kindOf(e.Kind), e.Pattern)
	}
	for _, e := range entries {
		v, kind := withInterceptor(changedValuesOf(e.Policy, plain), e.Interceptor), kindOf(e.Kind)
		v["overrides"] = order.overriddenBy(kind, e.Pattern)
		all.set(partPolicies, entryName("policyEntry", kind, e.Pattern), Immediately, v, defaults)
	}
}

func (all settingGroups) addRedeliveries(set *policy.Set) {
	entries := set.Redelivery
	if set.DefaultRedelivery != nil {
		entries = append(slices.Clip(entries), *set.DefaultRedelivery)
	}
	var plain policy.Redelivery
	setDefaults(&target{redelivery: &plain}, "redelivery.")
	plain.BackOff = 1 // without useExponentialBackOff
	defaults := valuesOf(plain, "Kind", "Pattern")
	var order entryOrder
	for _, r := range entries {
		order.add(kindOf(r.Kind), r.Pattern)
	}
	for _, r := range entries {
		v, kind := valuesOf(r, "Kind", "Pattern"), kindOf(r.Kind)
		v["overrides"] = order.overriddenBy(kind, r.Pattern)
		all.set(partPolicies, entryName("redeliveryPolicy", kind, r.Pattern), Immediately, v, defaults)
	}
}

func (all settingGroups) addVirtual(v *policy.Virtual) {
	var topic policy.VirtualTopic
	setDefaults(&target{topic: &topic}, "virtualTopic.")
	for _, t := range v.Topics {
		all.add(partVirtual, fmt.Sprintf("virtualTopic name=%q", t.Name), Immediately, valuesOf(t, "Name"), valuesOf(topic))
	}
	var composite policy.Composite
	setDefaults(&target{composite: &composite}, "composite.")
	for _, c := range v.Composites {
		element := "compositeQueue"
		if c.Destination.Kind == message.Topic {
			element = "compositeTopic"
		}
		all.add(partVirtual, fmt.Sprintf("%s name=%q", element, c.Destination.Name), Immediately, valuesOf(c, "Destination"), valuesOf(composite, "Destination"))
	}
	for i, m := range v.EarlierMirrors {
		all.add(partVirtual, fmt.Sprintf("mirroredQueue %d", i+1), Immediately, valuesOf(m), valuesOf(policy.Mirror{}, "Prefix", "Postfix"))
	}
	if v.Mirror != nil {
		all.add(partVirtual, "mirroredQueue", Immediately, valuesOf(*v.Mirror), valuesOf(policy.Mirror{}, "Prefix", "Postfix"))
	}
}

// valuesOf returns the exported fields of a struct and of its nested structs, except for
// locations in the file and the fields whose paths are in omit.
func valuesOf(s any, omit ...string) valueMap { return changedValuesOf(s, nil, omit...) }

// changedValuesOf is valuesOf, but may leave out the fields that are equal in base. base has the type of s, or is nil.
// A file can have thousands of policies, each of which sets few of their many fields.
func changedValuesOf(s, base any, omit ...string) valueMap {
	all, root := valueMap{}, reflect.ValueOf(s)
	var walk func(v, base reflect.Value, prefix string)
	walk = func(v, base reflect.Value, prefix string) {
		for i := range v.NumField() {
			var usual reflect.Value
			if base.IsValid() {
				if usual = base.Field(i); usual.Comparable() && usual.Equal(v.Field(i)) {
					continue
				}
			}
			f := v.Type().Field(i)
			switch path := prefix + f.Name; {
			case !isSetting(f) || slices.Contains(omit, path):
			case f.Type.Kind() == reflect.Struct:
				walk(v.Field(i), usual, path+".")
			default:
				one := format(v.Field(i))
				one.secret = one.secret || isSecret(f)
				all[cmp.Or(f.Tag.Get("attr"), settingName(root.Type().Name(), path))] = one
			}
		}
	}
	walk(root, reflect.ValueOf(base), "")
	return all
}

func isSetting(f reflect.StructField) bool {
	isLocation := f.Name == "Line" || f.Name == "Said" || f.Name == "At"
	return f.IsExported() && !isLocation && f.Type.Kind() != reflect.Func
}

func isSecret(f reflect.StructField) bool {
	return f.Type.Kind() == reflect.String && secretName.MatchString(f.Name)
}

// settingName returns the name under which operators know the field of a type. The default is the
// field's path with each element starting in lower case.
func settingName(typ, path string) string {
	if name, ok := settingNames[typ][path]; ok {
		return name
	}
	if quota, ok := strings.CutPrefix(path, "Quotas."); ok {
		path = "Usage.Max" + quota
	}
	elements := strings.Split(path, ".")
	for i, e := range elements {
		if strings.ToUpper(e) == e {
			elements[i] = strings.ToLower(e)
		} else {
			elements[i] = string(unicode.ToLower(rune(e[0]))) + e[1:]
		}
	}
	return strings.Join(elements, ".")
}

// format returns the text of a field. The text is secret if any part of it is.
func format(v reflect.Value) (out value) {
	if k := v.Kind(); k == reflect.Func || k == reflect.Pointer && v.IsNil() {
		return value{}
	}
	switch x := v.Interface().(type) {
	case *access.Guard:
		return value{text: "enabled"}
	case *sslcontext.Context:
		return format(reflect.ValueOf(x.Settings()))
	case Destination:
		return value{text: string(x.Kind) + "://" + x.Name}
	case policy.Forward:
		if out = format(reflect.ValueOf(x.Destination)); x.Selector != "" {
			out.text += " if " + strconv.Quote(x.Selector)
		}
		return out
	case fmt.Stringer:
		return value{text: x.String()}
	}
	var parts []string
	add := func(label string, one value) {
		parts, out.secret = append(parts, label+one.text), out.secret || one.secret
	}
	switch v.Kind() {
	case reflect.Pointer:
		return format(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			add("", format(v.Index(i)))
		}
		out.text = strings.Join(parts, ", ")
	case reflect.Map:
		for key, element := range v.Seq2() {
			add(format(key).text+"=", format(element))
		}
		slices.Sort(parts)
		out.text = strings.Join(parts, ", ")
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); isSetting(f) && !v.Field(i).IsZero() {
				add(settingName("", f.Name)+"=", format(v.Field(i)))
				out.secret = out.secret || isSecret(f)
			}
		}
		out.text = "{" + strings.Join(parts, " ") + "}"
	default:
		out.text = fmt.Sprint(v.Interface())
	}
	return out
}
