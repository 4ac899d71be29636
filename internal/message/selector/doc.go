// Package selector parses and evaluates JMS message selectors. The language is the subset of SQL-92
// conditional expressions described in [JMS 1.1 §3.8.1.1], as ActiveMQ interprets it.
//
//	condition  = term { OR term }
//	term       = factor { AND factor }
//	factor     = NOT factor | equality
//	equality   = comparison { ( "=" | "<>" ) comparison | IS [ NOT ] NULL }
//	comparison = sum { ( ">" | ">=" | "<" | "<=" ) sum
//	           | [ NOT ] BETWEEN sum AND sum
//	           | [ NOT ] IN "(" string { "," string } ")"
//	           | [ NOT ] LIKE string [ ESCAPE string ] }
//	sum        = product { ( "+" | "-" ) product }
//	product    = unary { ( "*" | "/" | "%" ) unary }
//	unary      = ( "+" | "-" | NOT ) unary | primary
//	primary    = literal | identifier | function | "(" condition ")"
//	function   = INLIST | MAKELIST | REGEX | REPLACE | SPLIT, with arguments
//
// Keywords are case-insensitive. Identifiers are case-sensitive Java identifiers, and may contain
// dots ("order.region") because AMQP clients use such names. Comments are "-- to the end of the
// line" and "/* */". Literals are strings in single quotes (a quote inside is doubled), integers
// (57, 57L, 0x1F, octal 017), floating-point numbers (7., .5, 6.2, 7E3), TRUE, FALSE and NULL.
//
// If a selector starts with "convert_string_expressions:", a string is converted to a number or
// boolean wherever it is used with one. The STOMP handler adds this prefix to its selectors,
// because all STOMP properties are strings. A following "no_convert_string_expressions:" turns the
// conversion off again.
//
// Logic is three-valued: a condition is true, false or unknown. An unset property makes a condition
// unknown. A message matches only if the selector is true.
//
// # Differences between ActiveMQ and JMS
//
// This package follows ActiveMQ, because existing selectors were written for ActiveMQ:
//
//	case                              JMS        here, as in ActiveMQ
//	'a' = 5, strings and numbers      false      false, so <> and NOT make it true
//	x > y, two strings or booleans    illegal    compared; a literal there is an error
//	'a' + x                           illegal    concatenation
//	7 / 2, 7 % 2                      3, 1       3.5, 1.0: always a double
//	5L                                a long     an int where it fits in 32 bits
//	x LIKE, x is not a string         unknown    false, so NOT LIKE is true
//	x IN, x is not a string           unknown    unknown, NOT IN too
//	non-boolean x as a condition      unknown    false
//	'a' NOT BETWEEN 1 AND 5           unknown    false, because it is neither less nor greater
//	ESCAPE before other than % and _  undefined  the escape character has its usual meaning
//
// In some cases ActiveMQ throws an exception during evaluation, or its result depends on the Java
// class of a number. This package uses the value instead: numbers of all widths are comparable,
// "5.5" converts to a number greater than 5, and arithmetic on a non-number is unknown. Division by
// zero is unknown. NaN is not equal to any value. int and long wrap around at 32 and 64 bits, as in
// Java.
//
// Two rules follow JMS instead of ActiveMQ. NOT has lower precedence than comparisons, so NOT a = 1
// means NOT (a = 1). ActiveMQ parses it as (NOT a) = 1, which no number matches. And = and <> are
// unknown if either value is unset. ActiveMQ takes two unset values for equal, so that a forgotten
// pair of quotes, as in color = red, selects every message without a color.
//
// # Limits
//
// A selector has at most 1 MiB of text, 2,000 levels of nesting, and 65,536 operators and operands. The strings of IN,
// and those of adjacent terms such as a = 'x' OR a = 'y', form one operand. In the worst case, LIKE takes time
// proportional to the pattern length times the value length. A pattern may have at most 256 underscores between two
// percent signs.
//
// Regular expressions must be literals and use Go's syntax (linear time, no backreferences). A
// string longer than 16 KiB that a selector builds or passes to a function is unknown. If the
// functions together exceed the work budget, evaluation stops and the message is not selected.
// XPATH and XQUERY are rejected, because selectors read only headers and properties, not bodies.
package selector
