use clap::{Args, ValueEnum};

const EXAMPLES: &str = "\
Examples:
  nacp-cli decode capture.bin                    a recorded stream of frames
  nacp-cli decode --hex a16161f5                 CBOR on the command line
  xxd -p capture.bin | nacp-cli decode --hex -   digits from standard input
  nacp-cli decode --diag --type cbor body.cbor   in diagnostic notation

Without --type, input that starts with a frame header is decoded as frames, a
map with envelope keys as a message, and anything else as CBOR. Errors include
the byte offset.";

/// Show frames, messages or CBOR as JSON or diagnostic notation
#[derive(Debug, Clone, Args)]
#[command(hide = true, after_long_help = EXAMPLES)]
pub(crate) struct DecodeArgs {
    /// A file, or - for standard input; with --hex, also literal digits
    #[arg(value_name = "FILE", default_value = "-")]
    pub(crate) input: String,

    /// Read hexadecimal input, ignoring whitespace
    #[arg(short = 'x', long)]
    pub(crate) hex: bool,

    /// Input type [default: detected]
    #[arg(long = "type", value_name = "WHAT", value_enum)]
    pub(crate) what: Option<What>,

    /// Show payloads in diagnostic notation (RFC 8949), which keeps every detail
    #[arg(long)]
    pub(crate) diag: bool,
}

/// What bytes can be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum What {
    /// A stream of NACT frames, as on the wire.
    Frames,
    /// One NACP message.
    Message,
    /// Any CBOR item.
    Cbor,
}
