//! The S3 client: its settings, its retries, and a delete request that all S3 servers support.

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use bonghwa_cluster::seam;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use http::{Method, StatusCode};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, AwsAuthorizer};
use object_store::client::{HttpClient, HttpConnector, HttpRequestBody};
use object_store::path::Path;
use object_store::signer::Signer;
use object_store::{
    BackoffConfig, ClientOptions, CopyOptions, Error, GetOptions, GetResult, ListResult,
    MultipartUpload, ObjectMeta, ObjectStore, PutMultipartOptions, PutOptions, PutPayload,
    PutResult, Result, RetryConfig,
};

use super::Retries;
use super::time_limits::TimeLimits;
use crate::config;

/// `object_store` deletes with `DeleteObjects`, which Google's and some other servers lack. This
/// sends `DELETE`.
#[derive(Clone, Debug)]
pub(super) struct S3 {
    store: AmazonS3,
    http: HttpClient,
    region: String,
    signs: bool,
}

/// Returns the settings of the environment, overridden by those of the configuration.
fn settings(
    s3: &config::S3,
    environment: impl Iterator<Item = (String, String)>,
) -> (AmazonS3Builder, ClientOptions) {
    let mut builder = AmazonS3Builder::new();
    let mut client = ClientOptions::new()
        .with_timeout_disabled()
        .with_connect_timeout(Duration::from_secs(3));
    let named = environment.filter(|(name, _)| name.starts_with("AWS_"));
    let inherited = named
        .filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse::<Key>().ok()?, value)));
    // A session token is valid only with the access keys that it came with.
    let inherited = inherited.filter(|(key, _)| *key != Key::Token || s3.access_key_id.is_empty());
    let configured = [
        (Key::S3Endpoint, &s3.endpoint),
        (Key::Region, &s3.region),
        (Key::AccessKeyId, &s3.access_key_id),
        (Key::SecretAccessKey, &s3.secret_access_key),
        (Key::Token, &s3.session_token),
    ];
    for (key, value) in inherited.chain(configured.map(|(key, value)| (key, value.clone()))) {
        match key {
            _ if value.is_empty() => {}
            Key::Client(key) => client = client.with_config(key, value),
            key => builder = builder.with_config(key, value),
        }
    }
    let endpoint = builder
        .get_config_value(&Key::S3Endpoint)
        .or(builder.get_config_value(&Key::Endpoint));
    if endpoint.is_some_and(|url| url.starts_with("http://")) {
        client = client.with_allow_http(true);
    }
    (builder, client)
}

impl S3 {
    pub fn open(config: &config::S3, bucket: &str, retries: Retries) -> Result<Self> {
        let (builder, client) = settings(config, std::env::vars());
        let (max_retries, seconds) = if retries == Retries::Patient {
            (1000, 90)
        } else {
            (3, 15)
        };
        let backoff = BackoffConfig {
            max_backoff: Duration::from_secs(5),
            ..BackoffConfig::default()
        };
        let builder = builder.with_retry(RetryConfig {
            backoff,
            max_retries,
            retry_timeout: Duration::from_secs(seconds),
        });
        Ok(S3 {
            region: builder
                .get_config_value(&Key::Region)
                .unwrap_or_else(|| "us-east-1".into()),
            signs: builder
                .get_config_value(&Key::SkipSignature)
                .is_none_or(|skip| skip == "false"),
            http: TimeLimits.connect(&client)?,
            store: builder
                .with_bucket_name(bucket)
                .with_client_options(client)
                .with_http_connector(TimeLimits)
                .build()?,
        })
    }

    /// The caller retries deletes later, so a few attempts are enough.
    async fn delete_one(self, path: Path) -> Result<Path> {
        for pause in [100, 400] {
            if self.try_delete(&path).await.is_ok() {
                return Ok(path);
            }
            seam::sleep(Duration::from_millis(pause)).await;
        }
        self.try_delete(&path)
            .await
            .map(|()| path)
            .map_err(|error| Error::Generic {
                store: "S3",
                source: error.into(),
            })
    }

    async fn try_delete(&self, path: &Path) -> anyhow::Result<()> {
        // `signed_url` is the only way to get the object's URL. Some buckets forbid signatures in
        // the query, so the signature goes into the headers.
        let mut url = self
            .store
            .signed_url(Method::DELETE, path, Duration::ZERO)
            .await?;
        url.set_query(None);
        let mut request = http::Request::delete(url.as_str()).body(HttpRequestBody::empty())?;
        AwsAuthorizer::new(
            &*self.store.credentials().get_credential().await?,
            "s3",
            &self.region,
        )
        .authorize(&mut request, None);
        let answer = self.http.execute(request).await?;
        let (status, said) = (answer.status(), answer.into_body().bytes().await?);
        let is_gone = status.is_success() || status == StatusCode::NOT_FOUND;
        anyhow::ensure!(
            is_gone,
            "DELETE {url} answers {status}: {:.500}",
            String::from_utf8_lossy(&said)
        );
        Ok(())
    }
}

impl fmt::Display for S3 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.store.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for S3 {
    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let s3 = self.clone();
        if self.signs {
            paths
                .and_then(move |path| s3.clone().delete_one(path))
                .boxed()
        } else {
            self.store.delete_stream(paths)
        }
    }

    async fn put_opts(
        &self,
        path: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.store.put_opts(path, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.store.put_multipart_opts(path, options).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.store.get_opts(path, options).await
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.store.list(prefix)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.store.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.store.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.store.copy_opts(from, to, options).await
    }
}

#[cfg(test)]
mod tests {
    use object_store::ClientConfigKey::{AllowHttp, ProxyUrl};

    use super::*;

    #[test]
    fn the_environment_counts_and_a_token_stays_with_its_keys() {
        let of = |s3: &config::S3, names: &[(&str, &str)]| {
            settings(s3, names.iter().map(|(n, v)| ((*n).into(), (*v).into())))
        };
        let (mut s3, token) = (config::S3::default(), [("AWS_SESSION_TOKEN", "inherited")]);
        for (name, value, key, expected) in [
            (
                "AWS_PROXY_URL",
                "http://127.0.0.1:1",
                ProxyUrl,
                "http://127.0.0.1:1",
            ),
            ("AWS_ALLOW_HTTP", "true", AllowHttp, "true"),
            ("AWS_ENDPOINT_URL", "http://127.0.0.1:1", AllowHttp, "true"),
            (
                "AWS_ENDPOINT_URL",
                "https://127.0.0.1:1",
                AllowHttp,
                "false",
            ),
        ] {
            assert_eq!(
                of(&s3, &[(name, value)]).1.get_config_value(&key).unwrap(),
                expected,
                "{name}"
            );
        }
        assert_eq!(
            of(&s3, &token).0.get_config_value(&Key::Token).unwrap(),
            "inherited"
        );
        s3.access_key_id = "own".into();
        assert_eq!(of(&s3, &token).0.get_config_value(&Key::Token), None);
        s3.session_token = "own".into();
        assert_eq!(
            of(&s3, &token).0.get_config_value(&Key::Token).unwrap(),
            "own"
        );
    }
}
