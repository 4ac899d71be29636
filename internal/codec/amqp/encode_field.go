package amqp

// appendField appends the value that field points to. It appends nothing if the value is absent.
func appendField(b []byte, field any, required bool) []byte {
	switch f := field.(type) {
	case *bool:
		return appendUnless(b, *f, required)
	case *uint8:
		return appendUnless(b, *f, required)
	case *uint32:
		if *f != 0 || required {
			return appendUint(b, *f)
		}
	case *uint64:
		return appendUnless(b, *f, required)
	case *string:
		return appendUnless(b, *f, required)
	case *Symbol:
		return appendUnless(b, *f, required)
	case *Opt[bool]:
		return appendOpt(b, *f)
	case *Opt[uint8]:
		return appendOpt(b, *f)
	case *Opt[uint16]:
		return appendOpt(b, *f)
	case *Opt[uint32]:
		if f.Set {
			return appendUint(b, f.Value)
		}
	case *Opt[uint64]:
		return appendOpt(b, *f)
	case *Opt[string]:
		return appendOpt(b, *f)
	case *Opt[Symbol]:
		return appendOpt(b, *f)
	case *Opt[Timestamp]:
		return appendOpt(b, *f)
	case *[]byte:
		if *f != nil || required {
			return appendBytes(b, *f)
		}
	case *Map:
		if *f != nil {
			return AppendValue(b, *f)
		}
	case *[]Symbol:
		if *f != nil || required {
			return appendSymbols(b, *f)
		}
	case *any:
		if *f != nil {
			return AppendValue(b, *f)
		}
	default:
		if x := structure(field); x != nil {
			return AppendComposite(b, x)
		}
	}
	return b
}

// structure returns the composite that a field holds, or nil.
func structure(field any) Composite {
	switch f := field.(type) {
	case **Error:
		if *f != nil {
			return *f
		}
	case **Source:
		if *f != nil {
			return *f
		}
	case *State:
		if *f != nil {
			return *f
		}
	case targetField:
		if *f.coordinator != nil {
			return *f.coordinator
		} else if *f.target != nil {
			return *f.target
		}
	}
	return nil
}

func appendUnless[T comparable](b []byte, v T, required bool) []byte {
	var zero T
	if v == zero && !required {
		return b
	}
	return AppendValue(b, v)
}

func appendOpt[T any](b []byte, o Opt[T]) []byte {
	if !o.Set {
		return b
	}
	return AppendValue(b, o.Value)
}
