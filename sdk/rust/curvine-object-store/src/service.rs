// SPDX-License-Identifier: Apache-2.0
//! Which service a store talks to. The stores of `object_store` tell that only by `Debug`, also through its wrappers.
use std::fmt::{self, Debug, Write};

/// A store in memory would print all its content.
const TEXT_MAX: usize = 1 << 16;

struct Start(String);

impl Write for Start {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.push_str(text);
        if self.0.len() < TEXT_MAX { Ok(()) } else { Err(fmt::Error) }
    }
}

fn after<'a>(text: &'a str, start: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1)
}

fn between<'a>(text: &'a str, start: &str, end: char) -> Option<&'a str> {
    Some(after(text, start)?.split_once(end)?.0)
}

fn of_s3(text: &str) -> Option<String> {
    let config = after(text, "S3Config {")?;
    let (bucket, url) = (between(config, " bucket: \"", '"')?, between(config, "bucket_endpoint: \"", '"')?);
    Some(url.strip_suffix(&format!("/{bucket}")).map_or_else(|| url.replacen(&format!("://{bucket}."), "://", 1), String::from))
}

fn of_azure(text: &str) -> Option<String> {
    let config = after(text, "AzureConfig {")?;
    let url = after(config, "service: Url {")?;
    let host = between(after(url, "host: Some(")?, "(", ')')?.trim_matches('"');
    let port = between(between(url, "port: ", ',')?, "(", ')').unwrap_or("443");
    let account = if url.contains("is_emulator: true") { between(config, "account: \"", '"')? } else { "" };
    Some(format!("{host}:{port}{}{account}", between(url, "path: \"", '"')?))
}

fn of_google(text: &str) -> Option<String> {
    between(after(text, "GoogleCloudStorageConfig {")?, "base_url: \"", '"').map(String::from)
}

/// Empty if it does not tell.
pub(crate) fn endpoint_of(store: &impl Debug) -> String {
    let mut text = Start(String::new());
    let _ = write!(text, "{store:?}");
    [of_s3, of_azure, of_google].iter().find_map(|read| read(&text.0)).unwrap_or_default()
}

#[cfg(all(test, feature = "test-clouds"))]
mod tests {
    use object_store::client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService};
    use object_store::{ClientOptions, Result, aws, azure, gcp, prefix::PrefixStore};

    use super::endpoint_of;

    #[derive(Debug)]
    struct Offline;

    #[async_trait::async_trait]
    impl HttpService for Offline {
        async fn call(&self, _: HttpRequest) -> Result<HttpResponse, HttpError> {
            unreachable!("finding an endpoint sends no request")
        }
    }

    impl HttpConnector for Offline {
        fn connect(&self, _: &ClientOptions) -> Result<HttpClient> {
            Ok(HttpClient::new(Offline))
        }
    }

    #[test]
    fn each_cloud_tells_its_endpoint() {
        let s3 = aws::AmazonS3Builder::new().with_http_connector(Offline).with_skip_signature(true).with_bucket_name("b");
        let by_path = s3.clone().with_endpoint("http://h:9").build().unwrap();
        let by_host = s3.with_endpoint("http://b.h:9").with_virtual_hosted_style_request(true).build().unwrap();
        assert_eq!([endpoint_of(&PrefixStore::new(by_path, "p")), endpoint_of(&by_host)], ["http://h:9"; 2]);

        let azure = azure::MicrosoftAzureBuilder::new().with_http_connector(Offline).with_skip_signature(true);
        let azure = azure.with_account("acme").with_container_name("b");
        assert_eq!(endpoint_of(&azure.clone().build().unwrap()), "acme.blob.core.windows.net:443/");
        assert_eq!(endpoint_of(&azure.with_use_emulator(true).build().unwrap()), "127.0.0.1:10000/acme");

        let google = gcp::GoogleCloudStorageBuilder::new().with_http_connector(Offline).with_skip_signature(true);
        assert_eq!(endpoint_of(&google.with_bucket_name("b").with_base_url("http://h:9").build().unwrap()), "http://h:9");
    }
}
