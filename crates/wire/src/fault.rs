//! Decoding errors, as they propagate from a nested message up to the request.

use crate::WireError;
use crate::decoded::Reason;

/// The result of a decoding step. The error is boxed, so that a successful result fits in
/// registers.
pub(crate) type Result<T> = std::result::Result<T, Box<Fault>>;

/// A decoding error and the path of its field. Each enclosing message prepends its part of the
/// path.
#[derive(Debug)]
pub(crate) struct Fault {
    /// The path of the invalid field, relative to the message that is being decoded.
    pub path: String,
    /// Describes the problem. The error message consists of the field's path followed by this text.
    pub text: String,
    /// Says whether the error rejects one record or the whole request.
    pub kind: FaultKind,
}

/// How a decoding error affects the rest of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    /// The protobuf is invalid, so the whole request is rejected. Holds the memory address of the
    /// invalid bytes.
    Malformed(usize),
    /// Only this record is rejected. The other records are kept.
    Rejected(Reason),
    /// The request exceeds a limit. Holds the limit's value and the name of its setting.
    TooLarge(usize, &'static str),
}

impl Fault {
    /// Creates the error for invalid protobuf. `at` begins with the invalid bytes.
    #[cold]
    pub fn malformed(at: &[u8], path: impl Into<String>, text: impl Into<String>) -> Box<Fault> {
        Box::new(Fault {
            path: path.into(),
            text: text.into(),
            kind: FaultKind::Malformed(at.as_ptr() as usize),
        })
    }

    /// Creates an error that rejects only one record.
    #[cold]
    pub fn rejected(
        reason: Reason,
        path: impl Into<String>,
        text: impl Into<String>,
    ) -> Box<Fault> {
        Box::new(Fault {
            path: path.into(),
            text: text.into(),
            kind: FaultKind::Rejected(reason),
        })
    }

    /// Creates the error for a request that exceeds a limit.
    #[cold]
    pub fn too_large(what: impl Into<String>, limit: usize, setting: &'static str) -> Box<Fault> {
        Box::new(Fault {
            path: String::new(),
            text: what.into(),
            kind: FaultKind::TooLarge(limit, setting),
        })
    }

    /// Returns whether the error affects only one record, and not the whole request.
    pub fn is_rejection(&self) -> bool {
        matches!(self.kind, FaultKind::Rejected(_))
    }

    /// Prepends the name of an enclosing field to the error's path.
    #[cold]
    pub fn under(mut self: Box<Self>, segment: impl std::fmt::Display) -> Box<Fault> {
        let dot = if self.path.is_empty() || self.path.starts_with('[') {
            ""
        } else {
            "."
        };
        self.path = format!("{segment}{dot}{}", self.path);
        self
    }

    /// Converts this error to the one that the client gets. `request` is needed to compute the byte
    /// offset.
    pub fn into_error(self, request: &[u8]) -> WireError {
        match self.kind {
            FaultKind::TooLarge(limit, setting) => WireError::TooLarge {
                what: self.text,
                limit,
                setting,
            },
            FaultKind::Malformed(at) => WireError::Malformed {
                path: if self.path.is_empty() {
                    "the request".to_owned()
                } else {
                    self.path
                },
                offset: at
                    .saturating_sub(request.as_ptr() as usize)
                    .min(request.len()),
                detail: self.text,
            },
            // Errors in single records were handled earlier. Any error that is left rejects the
            // whole request.
            FaultKind::Rejected(_) => WireError::Malformed {
                path: self.path,
                offset: 0,
                detail: self.text,
            },
        }
    }
}
