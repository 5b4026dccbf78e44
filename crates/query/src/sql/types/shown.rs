//! Turns variants into text or JSON: inside a query, and in its answer.

use std::sync::{Arc, LazyLock};

use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, RecordBatch};
use arrow_schema::{DataType, FieldRef, Schema};
use bonghwa_block::Variant;
use datafusion::arrow::compute::cast;
use datafusion::common::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::StreamExt;

use super::variants::Variants;

/// The name of [`as_text`] in plans.
pub(crate) const AS_TEXT: &str = "variant_text";
const EXTENSION: &str = "ARROW:extension:name";

/// How an answer shows a column whose values have several types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mixed {
    /// Values are shown as text: `120`, `12ms`.
    AsText,
    /// Values are shown in a column of the extension type `arrow.json`: `120`, `"12ms"`.
    AsJson,
}

impl Mixed {
    fn column(self, variants: &ArrayRef) -> Result<ArrayRef> {
        let (mut shown, mut cell) = (StringBuilder::new(), Vec::new());
        for value in cast(variants, &DataType::Utf8)?.as_string::<i32>() {
            cell.clear();
            match value.map(Variant::decode) {
                Some(value) if self == Mixed::AsJson => value.write_json(&mut cell),
                Some(value) => value.write_text(&mut cell),
                None => {}
            }
            shown.append_option(value.and(std::str::from_utf8(&cell).ok()));
        }
        Ok(cast(&shown.finish(), variants.data_type())?)
    }

    /// Decodes the columns of an answer.
    pub(crate) fn answer(
        self,
        rows: SendableRecordBatchStream,
        variants: &Variants,
    ) -> SendableRecordBatchStream {
        let mut fields = rows.schema().fields().to_vec();
        let is_mixed = |field: &FieldRef| {
            field.data_type().is_string()
                && variants.has(field.name())
                && !field.metadata().contains_key(EXTENSION)
        };
        let mixed = Vec::from_iter((0..fields.len()).filter(|at| is_mixed(&fields[*at])));
        if mixed.is_empty() {
            return rows;
        }
        for at in mixed.iter().filter(|_| self == Mixed::AsJson) {
            Arc::make_mut(&mut fields[*at])
                .metadata_mut()
                .insert(EXTENSION.into(), "arrow.json".into());
        }
        let schema = Arc::new(Schema::new(fields));
        let decode = {
            let schema = schema.clone();
            move |batch: Result<RecordBatch>| {
                let mut columns = batch?.columns().to_vec();
                for at in &mixed {
                    columns[*at] = self.column(&columns[*at])?;
                }
                Ok(RecordBatch::try_new(schema.clone(), columns)?)
            }
        };
        Box::pin(RecordBatchStreamAdapter::new(schema, rows.map(decode)))
    }
}

/// Returns the SQL function that converts a variant to text. It leaves other values unchanged.
pub(crate) fn as_text() -> Arc<ScalarUDF> {
    static FUNCTION: LazyLock<Arc<ScalarUDF>> =
        LazyLock::new(|| Arc::new(AsText(Signature::any(1, Volatility::Immutable)).into()));
    FUNCTION.clone()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct AsText(Signature);

impl ScalarUDFImpl for AsText {
    fn name(&self) -> &str {
        AS_TEXT
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        Ok(args.arg_fields[0].clone())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let values = call.args[0].to_array(call.number_rows)?;
        Ok(ColumnarValue::Array(if values.data_type().is_string() {
            Mixed::AsText.column(&values)?
        } else {
            values
        }))
    }
}
