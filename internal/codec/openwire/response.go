package openwire

// Response reports that a command succeeded.
type Response struct {
	Head
	CorrelationID int32 // the CommandID of the command
}

// Type returns TypeResponse.
func (x *Response) Type() Type { return TypeResponse }

func (x *Response) fields(c *coder) {
	x.Head.fields(c)
	c.int(&x.CorrelationID)
}

// ExceptionResponse reports that a command failed.
type ExceptionResponse struct {
	Response
	Exception *Throwable
}

// Type returns TypeExceptionResponse.
func (x *ExceptionResponse) Type() Type { return TypeExceptionResponse }

func (x *ExceptionResponse) fields(c *coder) {
	x.Response.fields(c)
	c.throwable(&x.Exception)
}

// DataResponse is a response that carries a structure.
type DataResponse struct {
	Response
	Data Data
}

// Type returns TypeDataResponse.
func (x *DataResponse) Type() Type { return TypeDataResponse }

func (x *DataResponse) fields(c *coder) {
	x.Response.fields(c)
	nested(c, &x.Data)
}

// DataArrayResponse is a response that carries a list, such as the prepared transactions.
type DataArrayResponse struct {
	Response
	Data []Data
}

// Type returns TypeDataArrayResponse.
func (x *DataArrayResponse) Type() Type { return TypeDataArrayResponse }

func (x *DataArrayResponse) fields(c *coder) {
	x.Response.fields(c)
	list(c, &x.Data)
}

// IntegerResponse is a response that carries a number, such as the vote of a prepare.
type IntegerResponse struct {
	Response
	Result int32
}

// Type returns TypeIntegerResponse.
func (x *IntegerResponse) Type() Type { return TypeIntegerResponse }

func (x *IntegerResponse) fields(c *coder) {
	x.Response.fields(c)
	c.int(&x.Result)
}
