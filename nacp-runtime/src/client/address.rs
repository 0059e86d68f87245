use nacp_proto::{AppId, AppIdError};

/// A value that can be converted into an [`AppId`], such as a string.
pub trait IntoAppId {
    /// Converts the value into an app id.
    ///
    /// # Errors
    ///
    /// [`AppIdError`] if the string is not a valid app id.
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
