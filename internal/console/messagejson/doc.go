// Package messagejson is the JSON form of a message. The JSON API returns and accepts it, and the commands print it,
// export it and send it. docs/reference/messages.md describes it for users.
//
//	{"id":"ID:app-1:1:1:1:7","priority":4,"persistent":true,
//	 "properties":{"region":1,"rate":{"float":1.1}},"body":{"kind":"text","text":"order 7"}}
//
// The form has two rules:
//
//   - The readable fields are the message as a JMS consumer sees it, and a person may edit them.
//   - The field "exact" has what those fields cannot show, such as the types of AMQP. Each part of it counts only while it
//     agrees with the readable fields, so it never overrides an edit.
//
// [Of] builds the form, [NewMessage.Decode] reverses it, and a [Reader] reads files.
package messagejson
