package model_test

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/testkit/station"
)

// TestEveryOperationChecksTheRole finds the operations by reflection, so that it covers a new one too.
func TestEveryOperationChecksTheRole(t *testing.T) {
	m := station.New(t, master.Config{Name: "localhost"}).Model
	session := reflect.ValueOf(m.With(model.User{Name: "ann", Role: model.Monitor}))
	for i := range session.NumMethod() {
		name, method := session.Type().Method(i).Name, session.Method(i)
		if _, ofModel := reflect.TypeOf(m).MethodByName(name); ofModel || slices.Contains([]string{"Attempt", "AuditConsumed", "HasRole", "Into", "May", "Serve", "Succeeded", "Typed", "UserID"}, name) {
			continue
		}
		args := make([]reflect.Value, method.Type().NumIn())
		for k := range args {
			switch in := method.Type().In(k); {
			case in == reflect.TypeFor[context.Context]():
				args[k] = reflect.ValueOf(t.Context())
			case in.Kind() == reflect.Pointer:
				args[k] = reflect.New(in.Elem())
			default:
				args[k] = reflect.Zero(in)
			}
		}
		results := method.Call(args)
		if err, _ := results[len(results)-1].Interface().(error); !errors.Is(err, model.ErrForbidden) {
			t.Errorf("%s by a monitor: got %v", name, err)
		}
	}
}
