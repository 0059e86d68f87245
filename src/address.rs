use nacp_proto::{AppId, AppIdError};

/// What can name an app: an [`AppId`], or a text that is one.
pub trait IntoAppId {
    /// The name.
    ///
    /// # Errors
    ///
    /// [`AppIdError`] if the text is no name of an app.
    fn into_app_id(self) -> Result<AppId, AppIdError>;
}

impl IntoAppId for AppId {
    fn into_app_id(self) -> Result<AppId, AppIdError> {
        Ok(self)
    }
}

impl IntoAppId for &AppId {
    fn into_app_id(self) -> Result<AppId, AppIdError> {
        Ok(self.clone())
    }
}

macro_rules! texts {
    ($($text:ty),+) => {
        $(
            impl IntoAppId for $text {
                fn into_app_id(self) -> Result<AppId, AppIdError> {
                    AppId::new(self)
                }
            }
        )+
    };
}

texts!(&str, String, &String);
