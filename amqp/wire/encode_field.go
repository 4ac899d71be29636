package wire

// appendField appends what field points to, or nothing if it is absent.
func appendField(b []byte, field any, must bool) []byte {
	switch f := field.(type) {
	case *bool:
		return appendUnless(b, *f, must)
	case *uint8:
		return appendUnless(b, *f, must)
	case *uint32:
		if *f != 0 || must {
			return appendUint(b, *f)
		}
	case *uint64:
		return appendUnless(b, *f, must)
	case *string:
		return appendUnless(b, *f, must)
	case *Symbol:
		return appendUnless(b, *f, must)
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
		if *f != nil || must {
			return appendBytes(b, *f)
		}
	case *Map:
		if *f != nil {
			return AppendValue(b, *f)
		}
	case *[]Symbol:
		if *f != nil || must {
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
	case aim:
		if *f.coordinator != nil {
			return *f.coordinator
		} else if *f.target != nil {
			return *f.target
		}
	}
	return nil
}

func appendUnless[T comparable](b []byte, v T, must bool) []byte {
	var zero T
	if v == zero && !must {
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
