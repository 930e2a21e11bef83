//! Aurora's syntax for other AWS services: S3, Lambda and machine learning. The parser recognizes the syntax so
//! that it fails with error 1235 instead of a syntax error.

use node_sql_types::error::{SqlError, SqlResult};

use super::Parser;
use crate::ast::CollationSpec;
use crate::lexer::TokenKind;

/// The privileges of Aurora MySQL version 2 that version 3 replaces with roles.
const VERSION_2_PRIVILEGES: &[&str] =
    &["LOAD FROM S3", "SELECT INTO S3", "INVOKE LAMBDA", "INVOKE SAGEMAKER", "INVOKE COMPREHEND"];

impl Parser<'_> {
    /// Parses the rest of `INTO OUTFILE S3`.
    pub(super) fn parse_s3_export(&mut self) -> SqlResult<()> {
        let uri = self.parse_string()?;
        self.parse_charset_or_collate(&mut CollationSpec::default())?;
        if self.skip_word("FORMAT") {
            self.expect_any_keyword(&["CSV", "TEXT"])?;
            self.skip_word("HEADER");
        }
        self.parse_file_format(uri, None)?;
        while let Some(option) = self.skip_any_keyword(&["MANIFEST", "OVERWRITE", "ENCRYPTION"]) {
            let values: &[_] =
                if option == "ENCRYPTION" { &["ON", "OFF", "SSE_S3", "SSE_KMS"] } else { &["ON", "OFF"] };
            if self.expect_any_keyword(values)? == "SSE_KMS" && matches!(self.peek(), TokenKind::Str(_)) {
                self.advance();
            }
        }
        Ok(())
    }

    /// Fails if a function's body is the alias of a SageMaker endpoint or a Bedrock model.
    pub(super) fn reject_model_alias(&mut self) -> SqlResult<()> {
        self.skip_any_keyword(&["ALIAS AWS_SAGEMAKER_INVOKE_ENDPOINT", "ALIAS AWS_BEDROCK_INVOKE_MODEL"])
            .map_or(Ok(()), |alias| Err(SqlError::unsupported(format!("CREATE FUNCTION ... {alias}"))))
    }

    /// Fails if the privilege list of GRANT or REVOKE has one of [`VERSION_2_PRIVILEGES`].
    pub(super) fn reject_version_2_privileges(&mut self) -> SqlResult<()> {
        let start = self.position();
        while !self.at_end() && !self.is_any_keyword(&["ON", "TO"]) {
            if let Some(privilege) = self.skip_any_keyword(VERSION_2_PRIVILEGES) {
                if self.is_word("ON") || self.is_op(",") {
                    return Err(SqlError::unsupported(format!("the privilege {privilege}")));
                }
            } else {
                self.advance();
            }
        }
        self.rewind(start);
        Ok(())
    }
}
